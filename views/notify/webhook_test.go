package notify

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/errs"
	"drover/views"
)

// postTo posts an event to a webhook that answers as handle does.
func postTo(t *testing.T, e Event, handle http.HandlerFunc) error {
	server := httptest.NewServer(handle)
	defer server.Close()
	post, _ := Webhook(server.URL, []byte("secret"))
	return post(t.Context(), e)
}

func TestAWorkloadsTextIsNoMarkupInAChat(t *testing.T) {
	for text, want := range map[string]string{
		"web failed its drill: tcp 80 (refused)": "web failed its drill: tcp 80 (refused)",
		"said <!channel> @all":                   "`said ‹!channel› ＠all`",
		"[log in](https://a.example)":            "`[log in](https://a.example)`",
		"` *loud*\n\n# heading":                  "`' *loud*  # heading`",
		"see www.a.example":                      "`see www.a.example`",
	} {
		var got struct {
			Text  string `json:"text"`
			Plain string `json:"plain_text"`
		}
		err := postTo(t, Event{Text: text}, func(_ http.ResponseWriter, r *http.Request) { json.NewDecoder(r.Body).Decode(&got) })
		if err != nil || got.Text != want || got.Plain != text {
			t.Errorf("%q arrives as %+q: %v", text, got, err)
		}
	}
}

func TestRetryAfterIsSecondsOrADateAndBounded(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"120": 2 * time.Minute, "Thu, 01 Jan 2026 00:05:00 GMT": 5 * time.Minute, "Wed, 31 Dec 2025 00:00:00 GMT": 0,
		"9999999999999": time.Hour, "Fri, 01 Jan 2027 00:00:00 GMT": time.Hour, "": 0, "-1": 0, "soon": 0,
	} {
		if got := retryAfter(header, now); got != want {
			t.Errorf("%q is %s, want %s", header, got, want)
		}
	}
}

func TestANotifierWaitsWhenToldToAndEndsWhenTheWebhookIsGone(t *testing.T) {
	var answers []error
	for _, status := range []int{http.StatusTooManyRequests, http.StatusGone} {
		answers = append(answers, postTo(t, Event{}, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "120")
			w.WriteHeader(status)
		}))
	}
	s := snapshot(t)
	o := Options{RetryFor: 24 * time.Hour, StateFile: filepath.Join(t.TempDir(), "state")}
	synctest.Test(t, func(t *testing.T) {
		o, began := o, time.Now()
		o.Log, o.Every = slog.New(slog.DiscardHandler), time.Minute
		o.Snapshot = func(context.Context) (views.Snapshot, error) { return s, nil }
		o.Deliver = func(context.Context, Event) (err error) {
			err, answers = answers[0], answers[1:]
			return err
		}
		err := Run(t.Context(), o)
		if errs.KindOf(err) != errs.NotFound || !errors.As(err, new(rejection)) || time.Since(began) != 2*time.Minute {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
	})
	if kept := run(t, o, always, s); len(kept) != 2 {
		t.Errorf("the next webhook gets %v", kept)
	}
}

func TestAFileHoldsOneAddress(t *testing.T) {
	const address = "https://hooks.example/token"
	file := filepath.Join(t.TempDir(), "address")
	for text, good := range map[string]bool{
		address: true, "\ufeff" + address + "\r\n": true,
		"": false, address + "\n" + address: false, address + strings.Repeat("x", maxAddress): false,
	} {
		os.WriteFile(file, []byte(text), 0o600)
		got, err := ReadAddress(file)
		if good != (got == address) || good != (err == nil) || err != nil && strings.Contains(err.Error(), "token") {
			t.Errorf("%.40q: got %.40q, %v", text, got, err)
		}
	}
}
