package notify

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/viewstest"
	"drover/views"
)

var errDown = errors.New("down")

func snapshot(t *testing.T) views.Snapshot {
	s, _ := viewstest.Only(viewstest.New(4, "disk full")).Snapshot(t.Context())
	return s
}

func expect(t *testing.T, events []Event, want ...string) {
	t.Helper()
	var got []string
	for _, e := range events {
		got = append(got, e.Type+" "+e.Name)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAProblemIsRaisedOnceAndResolvedOnlyWhenThatIsKnown(t *testing.T) {
	var d detector
	s, now := snapshot(t), time.Now()
	late := &s.Health.Checks[1]
	late.Muted = &api.Mute{}
	expect(t, d.next(s, now), "problem.raised node-0")
	late.Muted = nil
	expect(t, d.next(s, now), "problem.raised postgres-10")
	late.Problems[0].Severity = api.HealthError
	expect(t, d.next(s, now), "problem.raised postgres-10")
	late.Muted = &api.Mute{}
	expect(t, d.next(s, now))

	expect(t, d.next(views.Snapshot{}, now)) // nobody leads
	s.Health = api.Health{Partial: true}
	expect(t, d.next(s, now))
	s.Health.Partial = false
	expect(t, d.next(s, now), "problem.resolved node-0", "problem.resolved postgres-10")

	expect(t, d.failed(errDown, now))
	expect(t, d.failed(errDown, now.Add(unreachableAfter)), "problem.raised paris")
	expect(t, d.failed(errDown, now.Add(time.Hour)))
	expect(t, d.next(s, now.Add(2*time.Hour)), "problem.resolved paris")
}

func TestAFaultOfASetIsOneEvent(t *testing.T) {
	var d detector
	s, now := snapshot(t), time.Now()
	late := s.Health.Checks[1]
	other := late.Problems[0]
	other.Name, other.Repeats = "php", true
	late.Problems = append(late.Problems, other)
	s.Health.Checks = []api.Check{late}
	expect(t, d.next(s, now), "problem.raised postgres-10")

	other.Repeats = false
	s.Health.Checks[0].Problems = []api.Problem{other}
	expect(t, d.next(s, now), "problem.raised php", "problem.resolved postgres-10")
}

func TestEndingsAreReportedOnceInTheirOrder(t *testing.T) {
	var d detector
	s, now := snapshot(t), time.Now()
	d.next(s, now)
	s.Moves[1].Phase, s.Moves[1].Ended = migration.RolledBack, now.Add(1)
	s.Moves[0].Phase, s.Moves[0].Ended = migration.Done, now.Add(2)
	s.Plans[0].State, s.Plans[0].Ended = api.PlanFailed, now.Add(3)
	s.Workloads[10].Recovered, s.Drills[0].Ended = now.Add(4), now.Add(5)
	expect(t, d.next(s, now), "migration.rolled-back m-149", "migration.done m-150", "plan.failed drain-node-1",
		"workload.recovered postgres-10", "drill.passed postgres-10", "drill.failed nginx-12")
	expect(t, d.next(s, now))
}

// run runs a notifier for an hour of simulated time. It sees the snapshots in turn, and then always the last.
func run(t *testing.T, o Options, accept func(Event) bool, snapshots ...views.Snapshot) (delivered []Event) {
	synctest.Test(t, func(t *testing.T) {
		o.Log, o.Every = slog.New(slog.DiscardHandler), 5*time.Minute
		o.Snapshot = func(context.Context) (views.Snapshot, error) {
			s := snapshots[0]
			snapshots = snapshots[min(1, len(snapshots)-1):]
			return s, nil
		}
		o.Deliver = func(_ context.Context, e Event) error {
			if !accept(e) {
				return errDown
			}
			delivered = append(delivered, e)
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := Run(ctx, o); err != nil {
			t.Error(err)
		}
	})
	return delivered
}

func always(Event) bool { return true }

func TestAFailingEventHoldsUpOnlyItsSubject(t *testing.T) {
	ill := snapshot(t)
	well := ill
	well.Health.Checks = nil
	others := []string{"problem.raised postgres-10", "problem.resolved postgres-10"}
	for retryFor, rest := range map[time.Duration][]string{
		time.Hour:        {"problem.raised node-0", "problem.resolved node-0"},
		10 * time.Minute: {"problem.resolved node-0"},
	} {
		expect(t, run(t, Options{RetryFor: retryFor}, func(e Event) bool {
			return e.Severity != api.HealthError || time.Since(e.Time) > 20*time.Minute
		}, ill, well), slices.Concat(others, rest)...)
	}
}

func TestARestartNeitherLosesNorRepeatsEvents(t *testing.T) {
	s := snapshot(t)
	o := Options{RetryFor: 24 * time.Hour, StateFile: filepath.Join(t.TempDir(), "state"), Only: []string{"problem", MigrationDone}}
	expect(t, run(t, o, func(e Event) bool { return e.Name == "node-0" }, s), "problem.raised node-0")
	s.Moves[0].Phase, s.Moves[1].Phase = migration.Done, migration.RolledBack
	expect(t, run(t, o, always, s), "problem.raised postgres-10", "migration.done m-150")
	expect(t, run(t, o, always, s))
}

func TestAnotherFileIsNotTakenForTheState(t *testing.T) {
	file := filepath.Join(t.TempDir(), "precious.json")
	os.WriteFile(file, []byte("{}"), 0o600)
	err := Run(t.Context(), Options{StateFile: file})
	if left, _ := os.ReadFile(file); errs.KindOf(err) != errs.Invalid || string(left) != "{}" {
		t.Errorf("got %v, and the file holds %s", err, left)
	}
}

func TestTheSignatureIsThatOfTheStandardsExample(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	os.WriteFile(file, []byte("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw\n"), 0o600)
	secret, err := ReadSecret(file)
	got := sign(secret, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", []byte(`{"test": 2432232314}`))
	if err != nil || got != "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=" {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestAWebhookGetsSignedEventsAndOnly2xxCounts(t *testing.T) {
	secret := []byte("secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if h := r.Header; h.Get("Webhook-Signature") != sign(secret, h.Get("Webhook-Id"), h.Get("Webhook-Timestamp"), body) {
			t.Errorf("%v does not sign %s", h, body)
		}
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/good", http.StatusTemporaryRedirect)
		case "/busy":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/hangs-up":
			conn, _, _ := http.NewResponseController(w).Hijack()
			conn.Close()
		}
	}))
	defer server.Close()
	for _, path := range []string{"/good", "/moved", "/busy", "/hangs-up"} {
		post, _ := Webhook(server.URL+path, secret)
		if err := post(t.Context(), TestEvent()); (err == nil) != (path == "/good") || err != nil && strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestACommandGetsTextAsText(t *testing.T) {
	var out bytes.Buffer
	err := Command(`echo "$EVENT_TEXT"; cat`, &out)(t.Context(), Event{ID: "7", Text: "$(echo a)\x00'\nb"})
	if err != nil || !strings.HasPrefix(out.String(), "$(echo a) ' b\n{\"id\":\"7\"") {
		t.Errorf("got %q, %v", &out, err)
	}
}

func TestACrashIsAnEvent(t *testing.T) {
	var d detector
	f := viewstest.New(4, "")
	s, _ := viewstest.Only(f).Snapshot(t.Context())
	d.next(s, time.Now())
	s, _ = viewstest.Only(f.WithCrashes()).Snapshot(t.Context())
	expect(t, d.next(s, time.Now()), "problem.raised redis-11", "problem.raised nginx-12")
	expect(t, d.next(s, time.Now()))
}
