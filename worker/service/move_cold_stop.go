package service

import (
	"cmp"
	"context"
	"errors"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

// A program that has not stopped cleanly may have had data that its files lack. Its cold move is rolled back, and if it
// still lives, it is left running.

// shutDown stops r's program gracefully, and kills what its root has left behind, unless that was told to stop too.
// unclean says what was wrong with that end, or is "".
// A root that does not end in time is left alone, with errStillRuns.
func (src *Source) shutDown(ctx context.Context, r records.Record) (unclean string, err error) {
	if r.Cold.Stopped {
		return "", nil
	}
	if rootLives(r) {
		if err := src.stopAndWait(ctx, r); err != nil {
			return "", err
		}
	}
	if r.Service.Name != "" {
		unclean, err = src.finishStop(ctx, r)
	} else if exit := src.exit(ctx, r); !exit.Ordinary(unix.SIGTERM) {
		unclean = exit.String()
		err = ctx.Err()
	}
	if c := src.svc.Record().Cold; c != nil && c.Deaf {
		unclean = ""
	}
	if err != nil || !src.group().Populated() {
		return unclean, err
	}
	if r.Service.IsPlainUnit() {
		if st, err := r.Service.Stopping(ctx); err != nil || st.Rest == supervisor.RestIsTold {
			return cmp.Or(unclean, "processes of it still run"), err // they may be what cannot save
		}
	}
	src.svc.host.log.Warn("processes are left after a workload's stop, and are killed", "workload", src.svc.Name)
	return unclean, src.group().Kill(ctx)
}

// finishStop is the part of shutDown that a service's manager does after the root has ended.
func (src *Source) finishStop(ctx context.Context, r records.Record) (unclean string, err error) {
	var exit supervisor.Exit
	if !r.Service.IsUnit() { // for a unit, systemd knows the exit status
		exit = src.exit(ctx, r)
		soon, cancel := context.WithTimeout(ctx, askTimeout)
		defer cancel()
		_, _ = statusAfterExit(soon, r) // FinishStop asks again
	}
	return r.Service.FinishStop(ctx, exit, src.group().Populated)
}

// exit returns how the root of r's tree has ended, as far as its keeper knows.
func (src *Source) exit(ctx context.Context, r records.Record) supervisor.Exit {
	s, _ := src.svc.awaitEnd(ctx, r.Pid, r.Birth) // after an error it is unknown
	return supervisor.Exit{Known: s.Known, Code: s.Code, Signal: s.Signal}
}

// stopAndWait tells r's program to stop, unless that was done, and waits until its root has ended.
func (src *Source) stopAndWait(ctx context.Context, r records.Record) (err error) {
	stop := stopAttempt{Tree: r, BySystemd: r.Service.IsPlainUnit(), Began: r.Cold.Stops, Limit: r.Cold.Grace}
	if r.Service.Name != "" {
		if stop.Settings, err = r.Service.Stopping(ctx); err != nil {
			return err
		}
	}
	if !r.Cold.Told && !stop.Overdue() {
		if err := src.tellToStop(ctx, stop); err != nil && rootLives(r) {
			return err
		}
	}
	if err = stop.Await(ctx); errors.Is(err, errStillRuns) {
		return errs.New(errs.Failed, "%w", err).
			WithNext("%s; fix the cause and repeat the move; if it needs longer, raise --freeze-deadline", r.Spec.WhereOutputIs("its host"))
	}
	return err
}

// tellToStop gives the program the order to stop, and notes that.
func (src *Source) tellToStop(ctx context.Context, stop stopAttempt) error {
	if _, err := src.keeper.State(ctx); err != nil { // somebody must see the exit status
		if err := src.svc.replaceKeeper(ctx, stop.Tree.Pid, stop.Tree.Birth); err != nil {
			return err
		}
	}
	deaf, err := stop.Tell(ctx)
	if err == nil {
		src.svc.host.here.Store.Change(src.svc.Name, func(is *records.Record) { // in memory: the next worker may as well repeat it
			if is.Migration == src.id && is.Cold != nil {
				is.ChangeCold(func(c *records.Cold) { c.Told, c.Deaf = true, deaf })
			}
		})
	}
	return err
}
