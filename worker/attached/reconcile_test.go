package attached

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/internal/model/workload"
	"drover/worker/jobs"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestAnEntryThatWasEditedBehindItsGateRunsAgain(t *testing.T) {
	store, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const name, token = "edited-entry", "/run/drover-edited-entry.jobs.this-boot"
	t.Cleanup(func() { _ = os.Remove(token) })
	file, edited := filepath.Join(t.TempDir(), "backup"), "0 4 1 7 * root [ -e "+token+" ] || exit 0; backup\n"
	if err := cmp.Or(os.WriteFile(file, []byte(edited), 0o600), os.WriteFile(token, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	store.Put(records.Record{Spec: workload.Spec{Name: name}, State: workload.Running, Boot: "now"})
	c := New(&resources.Host{Store: store, Log: slog.Default()}, "now")
	err = c.change(name, func(s *state) error {
		s.Gated, s.Jobs = true, []jobs.Job{{File: file, Schedule: "0 3 1 7 *", User: "root", Command: "backup", Off: true}}
		return c.reconcileLocked(t.Context(), s)
	})
	if got, _ := os.ReadFile(file); err != nil || string(got) != "0 4 1 7 * root backup\n" {
		t.Errorf("the service runs, and its entry is %q: %v", got, err)
	}
}

// A move that ends just before a job is due has ungated it, and still counts it as gated.
func TestProtectionGatesJobsAlsoWhileTheyCannotBeSwitched(t *testing.T) {
	store, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	const name, token = "due-entry", "/run/drover-due-entry.jobs.this-boot"
	t.Cleanup(func() { _ = os.Remove(token) })
	file := filepath.Join(t.TempDir(), "backup")
	if err := cmp.Or(os.WriteFile(file, []byte("0 3 1 7 * root backup\n"), 0o600), os.WriteFile(token, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	store.Put(records.Record{Spec: workload.Spec{Name: name}, State: workload.Running, Boot: "now"})
	c := New(&resources.Host{Store: store, Log: slog.Default()}, "now")
	err = c.change(name, func(s *state) error {
		soon := time.Now().Add(5 * time.Minute) // like a run that is due, a pause in the future forbids a switch
		s.Jobs = []jobs.Job{{File: file, Schedule: "0 3 1 7 *", User: "root", Command: "backup", Paused: soon}}
		s.Gated, s.Protected, s.nextSurvey = true, true, soon
		return c.reconcileLocked(t.Context(), s)
	})
	if got, _ := os.ReadFile(file); err != nil || !strings.Contains(string(got), token) {
		t.Errorf("a boot would start the entry %q: %v", got, err)
	}
}
