package output

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	workerapi "drover/worker/api"
)

func logOf(text *string) ForeignLog {
	return func(ctx context.Context, opts workerapi.LogOptions, got func(ForeignLine) error) error {
		_, err := ReadStamped(strings.NewReader(*text), got)
		if opts.Follow {
			<-ctx.Done()
			return ctx.Err()
		}
		return err
	}
}

const first, second = "2026-03-07T12:00:00Z ", "2026-03-07T12:00:01.5Z "

func TestAReaderGoesOnAfterAnyLineAlsoAmongThoseOfOneInstant(t *testing.T) {
	text, opts := first+"a\n"+second+"b\n"+second+"c\n", workerapi.LogOptions{Pieces: true}
	for _, want := range []string{"a\nb\nc\n", "b\nc\n", "c\n", ""} {
		got := ""
		err := CopyForeign(t.Context(), logOf(&text), opts, nil, &workerapi.PieceReader{Got: func(p workerapi.Piece) error {
			if got == "" {
				opts.From = map[string]int64{p.Stream: p.At + int64(len(p.Data))}
			}
			got += string(p.Data)
			return nil
		}})
		if got != want || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
}

func TestFollowingEndsWithTheLastWordsOfTheProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		long := strings.Repeat("x", 3*maxPiece) + "\n"
		text, exit := first+"too old\n"+second+long+"a warning of the manager\n", make(chan struct{})
		go func() {
			synctest.Wait()
			text += second + "bye"
			close(exit)
		}()
		var got strings.Builder
		opts := workerapi.LogOptions{Follow: true, Since: time.Date(2026, 3, 7, 12, 0, 1, 0, time.UTC)}
		if err := CopyForeign(t.Context(), logOf(&text), opts, exit, &got); err != nil || got.String() != long+"bye" {
			t.Errorf("got %d bytes, %.20q, %v", got.Len(), &got, err)
		}
	})
}

func TestEveryFormOfAJournalsFieldIsRead(t *testing.T) {
	var entries, got string
	for _, message := range []string{`"text"`, `[104,105,10]`, `null`, `["a","b"]`} {
		entries += `{"__REALTIME_TIMESTAMP":"1772884800000000","SYSLOG_IDENTIFIER":"db","MESSAGE":` + message + "}\n"
	}
	err := readEntries(strings.NewReader(entries), func(l ForeignLine) error { got += string(l.Text); return nil })
	if got = regexp.MustCompile(`Mar .* db: `).ReplaceAllString(got, ""); err != nil || got != "text\nhi\n\n[\"a\",\"b\"]\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
