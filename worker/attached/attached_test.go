package attached

import (
	"log/slog"
	"os"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestJobsAreOnOnlyWhereTheWorkloadMayRun(t *testing.T) {
	unit := records.Service{Service: supervisor.Systemd("db")}
	pinned := unit
	pinned.Pinned = true
	moving := records.Record{State: workload.Migrating, Boot: "now", Role: migration.Source, Migration: "m"}
	for name, c := range map[string]struct {
		s    state
		r    records.Record
		want bool
	}{
		"in the rounds":           {state{}, moving, true},
		"paused":                  {state{PausedBy: "m"}, moving, false},
		"rolled back":             {state{PausedBy: "m"}, records.Record{State: workload.Running, Boot: "now"}, true},
		"in probation":            {state{Arrival: &arrival{}}, records.Record{State: workload.Running, Boot: "now"}, false},
		"fenced":                  {state{}, records.Record{State: workload.Fenced, Boot: "now"}, false},
		"coming back":             {state{HandedBack: true}, records.Record{State: records.Reserved, Boot: "now"}, false},
		"moved away":              {state{}, records.Record{State: records.Gone}, false},
		"released":                {state{HandedBack: true}, records.Record{State: records.Gone}, true},
		"after a boot":            {state{}, records.Record{State: workload.Lost, Service: unit}, true},
		"protected, after a boot": {state{}, records.Record{State: workload.Lost, Service: pinned}, false},
	} {
		if got := mayRunJobs(&c.s, c.r, "now"); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestADifferenceOutlastsTheWorkerUntilItIsSettled(t *testing.T) {
	store, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	store.Put(records.Record{Spec: workload.Spec{Name: "db"}, State: workload.Running, Boot: "now"})
	worker := func() *Controller {
		c := New(&resources.Host{Store: store, Log: slog.Default()}, "now")
		if err := c.Load(); err != nil {
			t.Fatal(err)
		}
		return c
	}
	key := startfiles.File{Path: "/etc/no-such-service/key", Sum: "1", Mode: 0o600, Content: []byte("new")}
	key.User.ID, key.Group.ID = os.Getuid(), os.Getgid()
	c := worker()
	differ := func(s *state) error {
		return c.noteDifferencesLocked(s, startfiles.Set{Roots: []startfiles.Root{{Path: key.Path, Files: []startfiles.File{key}}}})
	}
	err = c.change("db", differ)
	dir := store.Home("db") + "/differences"
	kept, _ := os.ReadFile(dir + key.Path)
	if got := worker().Reconcile(t.Context()); err != nil || len(got) != 1 || got[0].Code != reason.StartFilesDiffer || string(kept) != "new" {
		t.Errorf("the problems are %+v, and the former owner's file has %q: %v", got, kept, err)
	}
	if os.RemoveAll(dir); len(worker().Reconcile(t.Context())) > 0 {
		t.Error("it is still a problem")
	}

	if err := c.change("db", differ); err != nil {
		t.Fatal(err)
	}
	store.Put(records.Record{Spec: workload.Spec{Name: "db", Volumes: []workload.Volume{{Host: "/etc/no-such-service"}}}, State: workload.Running, Boot: "now"})
	got := c.Reconcile(t.Context())
	if kept, _ = os.ReadFile(dir + key.Path); len(got) > 0 || string(kept) != "new" {
		t.Errorf("once it is in a volume, the problems are %+v, and the former owner's file has %q", got, kept)
	}
}
