package output

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// A tree that writes without end fills no disk, and goes on writing where it was. Of its output the newest part is shown, in whole lines.
func TestOutputIsKeptWithinItsLimit(t *testing.T) {
	const limit = 1 << 20
	dir := filepath.Join(t.TempDir(), "output")
	spec := workload.Spec{Name: "web", Kind: workload.Run, User: "0:0"}
	if err := Make(dir, spec); err != nil {
		t.Fatal(err)
	}
	out, err := os.OpenFile(filepath.Join(dir, "stdout"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	shown := func(opts workerapi.LogOptions) string {
		t.Helper()
		var b bytes.Buffer
		if err := Copy(t.Context(), "web", dir, opts, nil, &b); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	last := 0
	for range 10 {
		var text strings.Builder
		for text.Len() < limit/2 {
			last++
			fmt.Fprintf(&text, "line %d\n", last)
		}
		if _, err := out.WriteString(text.String()); err != nil {
			t.Fatal(err)
		}
		if err := trimOutput(dir, limit); err != nil {
			t.Fatal(err)
		}
		info, err := out.Stat()
		if err != nil {
			t.Fatal(err)
		}
		if on := info.Sys().(*syscall.Stat_t).Blocks * 512; on > limit+limit/4 {
			t.Fatalf("it takes %d bytes on the disk", on)
		}
	}
	for what, all := range map[string]string{
		"all": shown(workerapi.LogOptions{}), "more lines than there are": shown(workerapi.LogOptions{Tail: 10 * last}), "since long ago": shown(workerapi.LogOptions{Since: time.Unix(1, 0)}),
	} {
		lines := strings.Split(strings.TrimSuffix(all, "\n"), "\n")
		if len(all) < limit/2 || len(all) > limit {
			t.Errorf("%s: %d bytes are shown", what, len(all))
		}
		for i, line := range lines {
			if want := fmt.Sprintf("line %d", last-len(lines)+1+i); line != want {
				t.Fatalf("%s: line %d of %d is %q, want %q", what, i, len(lines), line, want)
			}
		}
	}
	if got := shown(workerapi.LogOptions{Tail: 1}); got != fmt.Sprintf("line %d\n", last) {
		t.Errorf("the last line is %q", got)
	}
	// Who goes on from a position gets what came after it, or what is left of that, whatever Tail says.
	info, err := out.Stat()
	if err != nil {
		t.Fatal(err)
	}
	all, end := shown(workerapi.LogOptions{}), info.Size()
	for from, want := range map[int64]string{0: all, 100: all, end - 3: all[len(all)-3:], end: "", end + 7: ""} {
		if got := shown(workerapi.LogOptions{Tail: 1, From: map[string]int64{"stdout": from, "stderr": 0}}); got != want {
			t.Errorf("from byte %d of %d come %d bytes, want %d", from, end, len(got), len(want))
		}
	}
	var pieces []workerapi.Piece
	reader := &workerapi.PieceReader{Got: func(p workerapi.Piece) error {
		p.Data = bytes.Clone(p.Data)
		pieces = append(pieces, p)
		return nil
	}}
	if err := Copy(t.Context(), "web", dir, workerapi.LogOptions{Pieces: true, From: map[string]int64{"stdout": end - 3}}, nil, reader); err != nil {
		t.Fatal(err)
	}
	want := []workerapi.Piece{{Stream: "stdout", At: end - 3}, {Stream: "stderr"}, {Stream: "stdout", At: end - 3, Data: []byte(all[len(all)-3:])}}
	if diff := cmp.Diff(want, pieces, cmpopts.EquateEmpty()); diff != "" {
		t.Errorf("the pieces are %s", diff)
	}
}
