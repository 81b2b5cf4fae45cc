package service

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/records"
)

func TestAHostThatIsNotFitRefusesBeforeItTouchesAnything(t *testing.T) {
	old := errors.New("CRIU 3.17.1 at /usr/sbin/criu is too old")
	h := hostWithConfig(t, Config{Fit: func() error { return old }})
	spec := workload.Spec{Name: "w", Kind: workload.Run, Command: []string{"x"}}
	if err := h.here.Store.Put(records.Record{Spec: spec, State: workload.Running, Epoch: 1, Pid: 5}); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "checkpoint")
	id := migration.ID("0123456789abcdef")
	_, checkpointed := h.Checkpoint(t.Context(), "w", dir, migration.Running)
	_, acquired := h.Acquire(t.Context(), "w", 2, id)
	came := spec
	came.Name = "v"
	_, reserved := h.Reserve(t.Context(), workerapi.Inventory{Workload: "v", Spec: came}, 2, id, nil)
	for what, err := range map[string]error{"checkpoint": checkpointed, "move away": acquired, "move here": reserved} {
		if !errors.Is(err, old) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the checkpoint's directory: %v", err)
	}
	if r := h.service("w").Record(); r.State != workload.Running || r.Epoch != 1 || r.Migration != "" {
		t.Errorf("the record is %+v", r)
	}
}

// hostWithConfig returns a Host without trees, whose directories are the test's.
func hostWithConfig(t *testing.T, cfg Config) *Host {
	t.Helper()
	cfg.StateDir, cfg.RunDir, cfg.Log = t.TempDir(), t.TempDir(), slog.New(slog.DiscardHandler)
	stored, err := records.OpenStore(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	return newHost(cfg, stored, "")
}
