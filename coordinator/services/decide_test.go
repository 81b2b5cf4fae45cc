package services

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// of is the workload w at epoch 3 on its owner, changed by f.
func of(life record.Life, f func(*record.Workload)) record.Workload {
	w := record.Workload{Name: "w", Owner: "a", Epoch: 3, Life: life, Since: noon}
	if f != nil {
		f(&w)
	}
	return w
}

func said(s workload.State, epoch migration.Epoch) workload.Status {
	return workload.Status{Name: "w", State: s, Epoch: epoch, Signal: 9}
}

var (
	lives = record.WorkloadStarted{Name: "w", Epoch: 3}
	ended = record.WorkloadExited{Name: "w", Epoch: 3, Signal: 9}
	gone  = record.WorkloadExited{Name: "w", Epoch: 3, Signal: 9, Lost: true}
)

func TestWhatAHeartbeatTeachesTheRecord(t *testing.T) {
	for _, c := range []struct {
		what  string
		w     record.Workload
		st    workload.Status
		after time.Duration // the record's last change
		want  record.Change
	}{
		{"it runs, as is known", of(record.Started, nil), said(workload.Running, 3), time.Hour, nil},
		{"it has ended", of(record.Started, nil), said(workload.Exited, 3), 0, ended},
		{"it was lost with its host", of(record.Started, nil), said(workload.Lost, 3), 0, gone},
		{"it has started", of(record.Starting, nil), said(workload.Stopped, 3), 0, lives},
		{"it runs, though the record was told otherwise", of(record.Exited, nil), said(workload.Running, 3), time.Hour, lives},
		{"it ran when this was said, and has ended since", of(record.Exited, nil), said(workload.Running, 3), status.ReportDelay, nil},
		{"it runs, though it was said to be lost", of(record.Lost, nil), said(workload.Running, 3), time.Hour, lives},
		{"it was lost, as is known", of(record.Lost, nil), said(workload.Lost, 3), time.Hour, nil},
		{"another epoch's runs", of(record.Exited, nil), said(workload.Running, 2), time.Hour, nil},
		{"it was lost before its host heard of the newest epoch", of(record.Started, nil), said(workload.Lost, 2), time.Hour, gone},
		{"it has ended, and its host has not heard of the newest epoch", of(record.Started, nil), said(workload.Exited, 1), time.Hour, ended},
		{"an earlier one had ended when this was said", of(record.Started, nil), said(workload.Exited, 2), status.ReportDelay, nil},
		{"an earlier one has ended, and it is just being started", of(record.Starting, nil), said(workload.Exited, 2), time.Hour, nil},
		{"it is being moved, and its host had an earlier one", of(record.Started, func(w *record.Workload) { w.Migration = "m" }), said(workload.Lost, 2), time.Hour, nil},
		{"it is being moved", of(record.Started, func(w *record.Workload) { w.Migration = "m" }), said(workload.Exited, 3), time.Hour, nil},
		{"nothing is said of it", of(record.Started, nil), workload.Status{}, time.Hour, nil},
	} {
		if d := cmp.Diff(c.want, News(c.w, c.st, noon.Add(c.after))); d != "" {
			t.Errorf("%s: %s", c.what, d)
		}
	}
}

func TestWhatBecomesOfAnOrder(t *testing.T) {
	given := func(from record.Tenure) func(*record.Workload) {
		return func(w *record.Workload) { w.Before, w.Signal = &from, 15 }
	}
	restored := of(record.Starting, given(record.Tenure{Owner: "b", Life: record.Exited}))
	for _, c := range []struct {
		what string
		w    record.Workload
		st   workload.Status
		want record.Change
	}{
		{"it was carried out", restored, said(workload.Running, 3), lives},
		{"it was, and the tree has ended", restored, said(workload.Exited, 3), ended},
		{"it was not", restored, workload.Status{}, record.WorkloadReturn{Name: "w", Epoch: 3}},
		{"it was not, and the host has an older tree", restored, said(workload.Exited, 2), record.WorkloadReturn{Name: "w", Epoch: 3}},
		{"a new workload was not started", of(record.Starting, given(record.Tenure{})), workload.Status{}, record.WorkloadRemove{Name: "w", Epoch: 3}},
		{"it was not, and nobody knows whose it was", of(record.Starting, func(w *record.Workload) { w.Signal = 15 }), workload.Status{},
			record.WorkloadExited{Name: "w", Epoch: 3, Signal: 15}},
	} {
		if d := cmp.Diff(c.want, Settled(c.w, c.st)); d != "" {
			t.Errorf("%s: %s", c.what, d)
		}
	}
}

func TestWhichTreesMustNotRun(t *testing.T) {
	for _, c := range []struct {
		what string
		w    record.Workload
		m    record.Migration
		host string
		st   workload.Status
		want bool
	}{
		{"the owner's", of(record.Started, nil), record.Migration{}, "a", said(workload.Running, 3), false},
		{"the owner's, which has not heard of the newest epoch", of(record.Started, nil), record.Migration{}, "a", said(workload.Running, 2), false},
		{"of a host that was taken for dead", of(record.Started, nil), record.Migration{}, "b", said(workload.Running, 2), true},
		{"of one, though nothing else runs", of(record.Lost, nil), record.Migration{}, "a", said(workload.Running, 2), true},
		{"of one that has been stopped", of(record.Started, nil), record.Migration{}, "b", said(workload.Stopped, 2), true},
		{"of one that is fenced", of(record.Started, nil), record.Migration{}, "b", said(workload.Fenced, 2), false},
		{"of one, while the workload is moved", of(record.Started, nil), record.Migration{ID: "m", Source: "a", Target: "c"}, "b", said(workload.Running, 2), true},
		{"of the source", of(record.Started, nil), record.Migration{ID: "m", Source: "b", Target: "a"}, "b", said(workload.Running, 2), false},
		{"that went down with its host, whose service manager may start another", of(record.Started, nil), record.Migration{}, "b", said(workload.Lost, 2), true},
		{"that went down with its host, and nobody has the workload", of(record.Lost, nil), record.Migration{}, "a", said(workload.Lost, 2), false},
		{"of a source that was given up", of(record.Started, nil), record.Migration{}, "b", workload.Status{State: workload.HeldState, Epoch: 2, Migration: "m"}, true},
		{"of a source that has yet to hear RECLAIM", of(record.Started, nil), record.Migration{}, "a", workload.Status{State: workload.HeldState, Epoch: 1, Migration: "m"}, false},
		{"that the record does not know yet", of(record.Started, nil), record.Migration{}, "b", said(workload.Running, 4), false},
	} {
		if got := Outlived(c.w, c.m, c.host, c.st); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}
