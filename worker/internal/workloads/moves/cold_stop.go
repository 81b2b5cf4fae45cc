package moves

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/workloads/services"
	"drover/worker/internal/workloads/signals"
)

// A program that has not stopped cleanly may have had data that its files lack. Its cold move is rolled back, and if it
// still lives, it is left running.

// coldGrace is how long a program may take to stop, unless the move or its service allows another time. It is systemd's
// default.
const coldGrace = 90 * time.Second

// errStillRuns marks the error for a program that was told to stop and has not ended in time.
var errStillRuns = errors.New("it is left running")

// shutDown stops r's program gracefully, and kills what its root has left behind. unclean says what was wrong with that
// end, or is "". A root that does not end in time is left alone, with errStillRuns.
func (src *sourceTree) shutDown(ctx context.Context, r records.Record) (unclean string, err error) {
	if r.Cold.Stopped {
		return "", nil
	}
	if signals.RootLives(r) {
		if err := src.stopAndWait(ctx, r); err != nil {
			return "", err
		}
	}
	if r.Service.Name != "" {
		unclean, err = src.finishStop(ctx, r)
	} else if exit := src.exit(ctx, r); !exit.Ordinary(unix.SIGTERM) {
		unclean, err = exit.String(), ctx.Err()
	}
	if c := src.e.Record().Cold; c != nil && c.Deaf {
		unclean = ""
	}
	if err != nil || !src.group().Populated() {
		return unclean, err
	}
	src.mover.Log.Warn("processes are left after a workload's stop, and are killed", "workload", src.e.Name)
	return unclean, src.group().Kill(ctx)
}

// finishStop is the part of shutDown that a service's manager does after the root has ended.
func (src *sourceTree) finishStop(ctx context.Context, r records.Record) (unclean string, err error) {
	var exit supervisor.Exit
	if !r.Service.IsUnit() { // for a unit, systemd knows the exit status
		exit = src.exit(ctx, r)
		soon, cancel := context.WithTimeout(ctx, services.AskTimeout)
		defer cancel()
		_, _ = services.StatusAfterExit(soon, r) // FinishStop asks again
	}
	return r.Service.FinishStop(ctx, exit, src.group().Populated)
}

// exit returns how the root of r's tree has ended, as far as its keeper knows.
func (src *sourceTree) exit(ctx context.Context, r records.Record) supervisor.Exit {
	s, _ := src.mover.Keepers.AwaitEnd(ctx, src.e, r.Pid, r.Birth) // after an error it is unknown
	return supervisor.Exit{Known: s.Known, Code: s.Code, Signal: s.Signal}
}

// stopAndWait tells r's program to stop, unless that was done, and waits until its root has ended.
func (src *sourceTree) stopAndWait(ctx context.Context, r records.Record) (err error) {
	var st supervisor.Stopping
	if r.Service.Name != "" {
		if st, err = r.Service.Stopping(ctx); err != nil {
			return err
		}
	}
	grace := cmp.Or(r.Cold.Grace, max(coldGrace, st.Limit))
	overdue := func() bool { return time.Since(r.Cold.Stops).Abs() > grace }
	if !r.Cold.Told && !overdue() {
		if err := src.tellToStop(ctx, r, st, overdue); err != nil && signals.RootLives(r) {
			return err
		}
	}
	for asked := time.Now(); signals.RootLives(r); {
		if !wait.Sleep(ctx, coldPoll) {
			return ctx.Err()
		}
		if r.Service.IsUnit() {
			if time.Since(asked) < managerPoll {
				continue
			}
			if st, err = r.Service.Stopping(ctx); err != nil {
				return err
			}
			asked = time.Now()
		}
		if (st.GaveUp || overdue() && !st.Busy) && signals.RootLives(r) {
			return errs.New(errs.Failed, "it has not ended %s after it was told to, perhaps because it cannot save its data: %w",
				time.Since(r.Cold.Stops).Round(time.Second), errStillRuns).
				WithNext("%s; fix the cause and repeat the move; if it needs longer, raise --freeze-deadline", r.Spec.WhereOutputIs("its host"))
		}
	}
	return nil
}

// tellToStop gives r's program the order to stop. st is from its manager, if it has one.
func (src *sourceTree) tellToStop(ctx context.Context, r records.Record, st supervisor.Stopping, overdue func() bool) (err error) {
	if _, err := src.client.State(ctx); err != nil { // somebody must see the exit status
		if err := src.mover.Keepers.Replace(ctx, src.e, r.Pid, r.Birth); err != nil {
			return err
		}
	}
	deaf := false
	signal := func(sig unix.Signal) (err error) {
		deaf, err = signals.StopProgram(ctx, r, sig, overdue)
		return err
	}
	if r.Service.Name != "" {
		err = r.Service.BeginStop(ctx, st, len(r.Pids()), signal)
	} else {
		err = signal(unix.SIGTERM)
	}
	if err == nil {
		src.mover.Here.Store.Change(src.e.Name, func(is *records.Record) { // in memory: the next worker may as well repeat it
			if is.Migration == src.id && is.Cold != nil {
				is.ChangeCold(func(c *records.Cold) { c.Told, c.Deaf = true, deaf })
			}
		})
	}
	return err
}
