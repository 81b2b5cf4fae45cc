package services

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// crash returns the nth end of a workload's trees.
func crash(n int) *workload.End {
	return &workload.End{Cause: workload.Crashed, At: noon.Add(time.Duration(n) * time.Minute)}
}

func TestTheRecordFollowsAServiceFromTreeToTree(t *testing.T) {
	known := func(life record.Life, last, end *workload.End) record.Workload {
		return of(life, func(w *record.Workload) { w.Last, w.End = last, end })
	}
	runs := func(last *workload.End) workload.Status {
		return workload.Status{Name: "w", Epoch: 3, State: workload.Running, Last: last}
	}
	exited := func(end *workload.End) workload.Status {
		return workload.Status{Name: "w", Epoch: 3, State: workload.Exited, End: end}
	}
	restarted := func(n int) record.Change { return record.WorkloadRestarted{Name: "w", Epoch: 3, Last: *crash(n)} }
	ends := func(end *workload.End) record.Change { return record.WorkloadExited{Name: "w", Epoch: 3, End: end} }
	armed, coming, signed := crash(1), crash(1), crash(1)
	armed.Armed, coming.Restarting, signed.By = true, true, "ann"
	for _, c := range []struct {
		what  string
		w     record.Workload
		st    workload.Status
		after time.Duration // the record's last change
		want  record.Change
	}{
		{"it has crashed", known(record.Started, nil, nil), exited(crash(1)), 0, ends(crash(1))},
		{"the crash is known", known(record.Exited, nil, crash(1)), exited(crash(1)), time.Hour, nil},
		{"only the record knows who has asked", known(record.Exited, nil, signed), exited(crash(1)), time.Hour, nil},
		{"its host is armed by now", known(record.Exited, nil, crash(1)), exited(armed), 0, ends(armed)},
		{"its host is disarmed by now", known(record.Exited, nil, armed), exited(crash(1)), 0, ends(crash(1))},
		{"a restart is scheduled by now", known(record.Exited, nil, crash(1)), exited(coming), 0, ends(coming)},
		{"the next tree has crashed too", known(record.Exited, nil, crash(1)), exited(crash(2)), 0, ends(crash(2))},
		{"an upgraded worker knows the cause", known(record.Exited, nil, nil), exited(crash(1)), 0, ends(crash(1))},
		{"an older worker does not", known(record.Exited, nil, crash(1)), exited(nil), time.Hour, nil},
		{"the next tree runs", known(record.Exited, nil, crash(1)), runs(crash(1)), 0, restarted(1)},
		{"the one after it runs", known(record.Exited, nil, crash(1)), runs(crash(2)), 0, restarted(2)},
		{"it was restarted between two reports", known(record.Started, crash(1), nil), runs(crash(2)), 0, restarted(2)},
		{"the restart is known", known(record.Started, crash(1), nil), runs(crash(1)), time.Hour, nil},
		{"a tree that has moved here has no past", known(record.Started, crash(1), nil), runs(nil), time.Hour, nil},
		{"a late report of the tree that has ended", known(record.Exited, crash(1), crash(2)), runs(crash(1)), 0, nil},
		{"a late report of a still earlier tree", known(record.Exited, crash(2), crash(3)), runs(crash(1)), 0, nil},
		{"a late report of the last end", known(record.Started, crash(1), nil), exited(crash(1)), status.ReportDelay, nil},
		{"no tree has followed that end after all", known(record.Started, crash(1), nil), exited(crash(1)), time.Minute, ends(crash(1))},
		{"a very late report from before the last start", known(record.Started, crash(1), nil),
			workload.Status{Name: "w", Epoch: 2, State: workload.Lost, End: crash(1)}, time.Minute, nil},
		{"an end of an earlier epoch is no proof", known(record.Started, nil, nil),
			workload.Status{Name: "w", Epoch: 2, State: workload.Exited, End: crash(1)}, time.Minute, ends(armed)},
		{"a recovery has failed after the owner had given up the restart", known(record.Exited, nil, coming),
			workload.Status{Name: "w", Epoch: 1, State: workload.Exited, End: crash(1)}, 0, ends(crash(1))},
		{"an earlier epoch's end may be a late report", known(record.Exited, nil, coming),
			workload.Status{Name: "w", Epoch: 1, State: workload.Exited, End: crash(0)}, status.ReportDelay, nil},
		{"the owner has forgotten the epoch of the restart", known(record.Exited, nil, &workload.End{Cause: workload.Crashed, At: noon, Restarting: true}),
			workload.Status{Name: "w", Epoch: 2, State: workload.Exited, End: crash(1)}, time.Minute, ends(armed)},
		{"an earlier epoch's end does not replace a final one", known(record.Exited, nil, crash(1)),
			workload.Status{Name: "w", Epoch: 1, State: workload.Lost, End: crash(0)}, time.Hour, nil},
		{"an order has started it", known(record.Starting, nil, crash(1)), runs(crash(1)), 0, lives},
	} {
		if d := cmp.Diff(c.want, News(c.w, c.st, noon.Add(c.after))); d != "" {
			t.Errorf("%s: %s", c.what, d)
		}
	}
}

func TestWhenAHostThatHasBootedMayStartAWorkload(t *testing.T) {
	asks := func(epoch migration.Epoch) workload.Status {
		return workload.Status{Name: "w", State: workload.Lost, Epoch: epoch, AsksToStart: true}
	}
	lost := func(f func(*record.Workload)) record.Workload { return of(record.Lost, f) }
	for _, c := range []struct {
		what string
		w    record.Workload
		st   workload.Status
		want bool
	}{
		{"it asks", lost(nil), asks(3), true},
		{"it does not ask", lost(nil), said(workload.Lost, 3), false},
		{"it was down during a RECLAIM", lost(nil), asks(1), true},
		{"it asks for an earlier workload of that name", lost(func(w *record.Workload) { w.First = 2 }), asks(1), false},
		{"it is ahead of the record", lost(nil), asks(4), false},
		{"the record has yet to learn of the loss", of(record.Started, nil), asks(3), false},
		{"it is being started", of(record.Starting, nil), asks(2), false},
		{"it is being moved", lost(func(w *record.Workload) { w.Migration = "m" }), asks(3), false},
		{"its files may be from an earlier stay", lost(func(w *record.Workload) { w.FilesUnsure = true }), asks(3), false},
		{"it is protected", lost(func(w *record.Workload) { w.Protection = &api.Protection{} }), asks(3), true},
		{"its output is held", lost(func(w *record.Workload) { w.Protection = &api.Protection{HoldOutput: true} }), asks(3), false},
	} {
		if got := MayStart(c.w, c.st); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}

func TestAFormerHostThatMayRestartAWorkloadIsOutlived(t *testing.T) {
	for _, c := range []struct {
		what, host  string
		epoch       migration.Epoch
		armed, want bool
	}{
		{"it is armed", "b", 2, true, true},
		{"it is disarmed", "b", 2, false, false},
		{"the owner is armed", "a", 3, true, false},
		{"the owner has missed an epoch", "a", 2, true, false},
	} {
		st := workload.Status{Name: "w", State: workload.Exited, Epoch: c.epoch, Restartable: c.armed}
		if got := Outlived(of(record.Exited, nil), record.Migration{}, c.host, st); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}

func TestAHostThatAsksToStartIsOutlivedOnlyByARecoveryThatSucceeds(t *testing.T) {
	w := record.Workload{Name: "db", Owner: "beta", Epoch: 2, Life: record.Starting, Before: &record.Tenure{Owner: "alpha", Life: record.Lost}}
	st := workload.Status{Name: "db", Epoch: 1, State: workload.Lost, AsksToStart: true}
	if Outlived(w, record.Migration{}, "alpha", st) {
		t.Error("it is outlived during the recovery")
	}
	if w.Life, w.Before = record.Started, nil; !Outlived(w, record.Migration{}, "alpha", st) {
		t.Error("it is not outlived after the recovery")
	}
}
