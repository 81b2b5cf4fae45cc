package service

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestAStopCountsOnlyWhenItIsOnTheDisk(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := records.OpenStore(t.TempDir())
	must(err)
	h := newHost(Config{Log: slog.New(slog.DiscardHandler), RunDir: t.TempDir()}, store, "")
	defer h.Close()
	r := records.Record{Spec: workload.Spec{Name: "db", Kind: workload.Run, Restart: workload.Always}, State: workload.Running, Boot: h.boot}
	must(store.Put(r))
	home, aside := store.Home("db"), filepath.Join(store.Dir(), "aside")
	must(os.Rename(home, aside))
	must(os.WriteFile(home, nil, 0o600)) // nothing can be saved below a file

	e := h.service("db")
	r.State, r.Stopping, r.End = workload.Exited, records.ByOrder, &workload.End{Cause: workload.StoppedBy}
	must(e.withLock(t.Context(), func() error { e.keepLocked(r); return nil }))
	st, err := h.Stop(t.Context(), "db", 0, 0)
	if relinquished := h.Relinquish(t.Context(), "db"); err == nil || relinquished == nil || !st.Restartable || !st.End.Armed || st.Trouble == "" {
		t.Errorf("unsaved, the stop says %v, relinquishing %v, and the status %+v", err, relinquished, st)
	}

	must(os.Remove(home))
	must(os.Rename(aside, home))
	must(h.Relinquish(t.Context(), "db"))
	next, err := records.OpenStore(store.Dir())
	must(err)
	if st = e.Status(); st.Restartable || st.Trouble != "" || next.Get("db").MayStart(h.boot) {
		t.Errorf("saved, its status is %+v, and the next worker reads %+v", st, next.Get("db"))
	}
}

func TestAFailedStartIsUndoneThoughThatCannotBeSaved(t *testing.T) {
	store, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	h := newHost(Config{Log: slog.New(slog.DiscardHandler), RunDir: t.TempDir()}, store, "")
	defer h.Close()
	old := records.Record{Spec: workload.Spec{Name: "db", Kind: workload.Run}, State: workload.Exited, Epoch: 1, Boot: h.boot}
	next := records.Record{Spec: old.Spec, State: workload.Starting, Epoch: 2, Boot: old.Boot}
	home, aside := store.Home("db"), filepath.Join(store.Dir(), "aside")
	e := h.service("db")
	err = e.withLock(t.Context(), func() error {
		return e.replaceTreeLocked(t.Context(), old, next, func(context.Context, *records.Record, *resources.Undo) error {
			return errors.Join(os.Rename(home, aside), os.WriteFile(home, nil, 0o600)) // nothing can be saved below a file
		})
	})
	if st := e.Status(); err == nil || st.State != workload.Exited || st.Trouble == "" {
		t.Errorf("the start says %v, and the status %+v", err, st)
	}
	if st, err := h.Withdraw(t.Context(), "db", next.Epoch); err == nil {
		t.Errorf("the host answers %+v, though its disk has the start", st)
	}

	if err := errors.Join(os.Remove(home), os.Rename(aside, home)); err != nil {
		t.Fatal(err)
	}
	if st, err := h.Withdraw(t.Context(), "db", next.Epoch); err != nil || st.State != workload.Exited || st.Epoch == next.Epoch {
		t.Errorf("with a disk that works, the host answers %+v, %v", st, err)
	}
}
