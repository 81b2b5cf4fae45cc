package workloads

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/supervisor"
)

// A program that has not stopped cleanly may have had data that its files lack. Its cold move is rolled back, and if it
// still lives, it is left running.

// coldGrace is how long a program may take to stop, unless the move or its service allows another time. It is systemd's
// default.
const coldGrace = 90 * time.Second

// errStillRuns marks a stop that the program has outlived.
var errStillRuns = errors.New("it is left running")

// shutDown ends r's tree in its own way, and kills what its root has left behind. unclean says what was wrong with that
// end, or is "". A root that does not end in time is left alone, with errStillRuns.
func (l *sourceTree) shutDown(ctx context.Context, r records.Record) (unclean string, err error) {
	if r.Cold.Stopped {
		return "", nil
	}
	if lives(r) {
		if err := l.outlive(ctx, r); err != nil {
			return "", err
		}
	}
	if r.Service.Name != "" {
		unclean, err = l.finishStop(ctx, r)
	} else if exit := l.exit(ctx, r); !exit.Ordinary(unix.SIGTERM) {
		unclean, err = exit.String(), ctx.Err()
	}
	if c := l.h.record(l.e).Cold; c != nil && c.Deaf {
		unclean = ""
	}
	if err != nil || !l.group().Populated() {
		return unclean, err
	}
	l.h.log.Warn("processes are left after a workload's stop, and are killed", "workload", l.e.name)
	return unclean, l.group().Kill(ctx)
}

// finishStop is the part of shutDown that a service's manager does after the root has ended.
func (l *sourceTree) finishStop(ctx context.Context, r records.Record) (unclean string, err error) {
	var exit supervisor.Exit
	if !r.Service.IsUnit() { // systemd knows it
		exit = l.exit(ctx, r)
		soon, cancel := context.WithTimeout(ctx, askWithin)
		defer cancel()
		_, _ = noticed(soon, r) // FinishStop asks again
	}
	return r.Service.FinishStop(ctx, exit, l.group().Populated)
}

// exit returns how the root of r's tree has ended, as far as its keeper knows.
func (l *sourceTree) exit(ctx context.Context, r records.Record) supervisor.Exit {
	s, _ := l.h.awaitEnd(ctx, l.e, r.Pid, r.Birth) // after an error it is unknown
	return supervisor.Exit{Known: s.Known, Code: s.Code, Signal: s.Signal}
}

// outlive tells r's program to stop, unless that was done, and waits until its root has ended.
func (l *sourceTree) outlive(ctx context.Context, r records.Record) (err error) {
	var st supervisor.Stopping
	if r.Service.Name != "" {
		if st, err = r.Service.Stopping(ctx); err != nil {
			return err
		}
	}
	grace := cmp.Or(r.Cold.Grace, max(coldGrace, st.Limit))
	overdue := func() bool { return time.Since(r.Cold.Stops).Abs() > grace }
	if !r.Cold.Told && !overdue() {
		if err := l.tellToStop(ctx, r, st, overdue); err != nil && lives(r) {
			return err
		}
	}
	for asked := time.Now(); lives(r); {
		if !wait.Sleep(ctx, coldLook) {
			return ctx.Err()
		}
		if r.Service.IsUnit() {
			if time.Since(asked) < 2*lookEvery {
				continue
			}
			if st, err = r.Service.Stopping(ctx); err != nil {
				return err
			}
			asked = time.Now()
		}
		if (st.GaveUp || overdue() && !st.Busy) && lives(r) {
			return errs.New(errs.Failed, "it has not ended %s after it was told to, perhaps because it cannot save its data: %w",
				time.Since(r.Cold.Stops).Round(time.Second), errStillRuns).
				WithNext("%s; fix the cause and repeat the move; if it needs longer, raise --freeze-deadline", r.Spec.WhereOutputIs("its host"))
		}
	}
	return nil
}

// tellToStop gives r's program the order to stop. st is from its manager, if it has one.
func (l *sourceTree) tellToStop(ctx context.Context, r records.Record, st supervisor.Stopping, overdue func() bool) (err error) {
	if _, err := l.client.State(ctx); err != nil { // somebody must see the exit status
		if err := l.h.replaceKeeper(ctx, l.e, r.Pid, r.Birth); err != nil {
			return err
		}
	}
	deaf := false
	signal := func(sig unix.Signal) (err error) {
		deaf, err = signalProgram(ctx, r, sig, overdue)
		return err
	}
	if r.Service.Name != "" {
		err = r.Service.BeginStop(ctx, st, len(r.Pids()), signal)
	} else {
		err = signal(unix.SIGTERM)
	}
	if err == nil {
		l.h.store.Change(l.e.name, func(is *records.Record) { // in memory: the next worker may as well repeat it
			if is.Migration == l.id && is.Cold != nil {
				is.ChangeCold(func(c *records.Cold) { c.Told, c.Deaf = true, deaf })
			}
		})
	}
	return err
}

// halfStopped returns the Status.Trouble of a tree that has outlived the order to stop, with its advice, or "". Only a
// person can tell whether it still serves.
func halfStopped(r records.Record) string {
	if !r.StopPending || r.State != workload.Running {
		return ""
	}
	return fmt.Sprintf("a cold move has told it to stop, and it has not ended: it may refuse its clients → if it serves: "+
		"drover continue %s; if not, at the cost of what it has not saved: drover stop %[1]s && drover start %[1]s", r.Spec.Name)
}

// lives reports whether the root of r's tree is still there.
func lives(r records.Record) bool {
	return resources.SameProcess(r.Pid, r.Birth) && !resources.GonePid(r.Pid)
}
