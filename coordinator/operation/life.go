package operation

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// This file starts, stops and restarts sets. Their members are noted in the order in which they start.

// checkMembers notes the members that are meant to run, and has each of a named set pass a check. The call for a lone
// workload makes its own checks before it changes anything.
func checkMembers(ctx context.Context, j *job, check func(api.Workload) error) error {
	set, err := findToChange(ctx, j.calls, j.req.Target)
	if err != nil {
		return err
	}
	if set.Name == "" {
		j.actOn(subjectOf(set), set.Members...)
		return nil
	}
	members := slices.DeleteFunc(set.InOrder(), func(w api.Workload) bool { // compose has no more use for these
		return w.Status.End.IsCarried() || w.Status.Project != nil && w.Status.Project.Done
	})
	for _, w := range members {
		if w.Migration != "" {
			return errs.New(errs.Conflict, "cannot %s set %s while migration %s moves %s", j.req.Verb, set.Name, w.Migration, w.Name).
				WithNext("wait for it, or drover abort %s", w.Migration)
		}
		if err := check(w); err != nil {
			return err
		}
	}
	j.actOn(subjectOf(set), members...)
	return nil
}

func checkStart(ctx context.Context, j *job) error {
	return checkMembers(ctx, j, func(api.Workload) error { return nil })
}

func checkStop(ctx context.Context, j *job) error {
	if err := checkStart(ctx, j); err != nil || j.isForSet() {
		return err
	}
	return checkOthersKeepAddress(ctx, j.calls, j.work.Members[0].Name)
}

func checkRestart(ctx context.Context, j *job) error {
	return checkMembers(ctx, j, func(w api.Workload) error {
		switch traits := w.Spec.Traits(); {
		case !traits.Supervised && !traits.Sandboxed:
			return errs.New(errs.Refused, "%s was adopted as a plain process, so it might not start again; nothing was stopped", w.Name).
				WithNext("restart the other services one by one")
		case w.Status.State == workload.Silent:
			return errs.New(errs.Unavailable, "%s is on %s, which does not answer; nothing was stopped", w.Name, w.Owner).WithNext("drover show %s", w.Name)
		case w.Status.State == workload.Stopped:
			return errs.New(errs.Conflict, "%s is paused; nothing was stopped", w.Name).WithNext("drover continue %s", w.Name)
		}
		return nil
	})
}

func start(ctx context.Context, j *job) error {
	return j.atOnce(j.work.Members, func(m record.Before) error {
		isStopped := func(w api.Workload) bool {
			return w.Epoch != m.Epoch && w.Status.End != nil && w.Status.End.Cause == workload.StoppedBy && w.Status.End.At.After(j.summary().Began)
		}
		if j.changedSince(m, isStopped) {
			return errChanged(m.Name, "stopped")
		}
		return j.step(ctx, func() error { return j.startMember(ctx, m.Name) })
	})
}

// atOnce gives the orders for all members side by side, and returns the first error. A host keeps to depends_on and After=
// only among the orders that it knows of.
func (j *job) atOnce(members []record.Before, order func(record.Before) error) error {
	var orders errgroup.Group
	for _, m := range members {
		orders.Go(func() error { return order(m) })
	}
	return orders.Wait()
}

func (j *job) startMember(ctx context.Context, name string) error {
	if j.isForSet() {
		j.doing("starting %s", name)
	}
	w, err := j.calls.StartWorkload(ctx, name)
	j.reportOn(name, w, err)
	return err
}

// stop stops each member before those that it needs.
func stop(ctx context.Context, j *job) error {
	for _, m := range slices.Backward(j.work.Members) {
		if j.changedSince(m, func(w api.Workload) bool { return w.Epoch != m.Epoch && w.HasTree() }) {
			return errChanged(m.Name, "started or moved")
		}
		if err := j.step(ctx, func() error { return j.stopMember(ctx, m.Name) }); err != nil {
			return err
		}
	}
	return nil
}

func (j *job) stopMember(ctx context.Context, name string) error {
	if w, err := j.calls.Workload(ctx, name); err == nil && w.Migration == "" { // otherwise the call refuses
		j.doing("stopping %s", name)
	}
	w, err := j.calls.Stop(ctx, name, j.req.Signal, j.req.Grace)
	j.reportOn(name, w, err)
	return err
}

// restart never breaks an order off, also if it is cancelled: a program that has got its signal would end afterwards, and
// nothing would start it.
func restart(ctx context.Context, j *job) error {
	var due []record.Before
	isCompose := false
	for _, m := range j.work.Members {
		w, err := j.calls.Workload(j.lasting, m.Name)
		if err != nil {
			return j.undoStops(err)
		}
		isCompose = isCompose || w.Status.Project != nil || w.Project() != ""
		if j.isContinued && w.Status.State == workload.Running && !w.Status.Started.Equal(m.Started) {
			j.reportOn(m.Name, w, nil)
		} else {
			due = append(due, m)
		}
	}
	if isCompose && j.isForSet() {
		return j.restartProject(ctx, due)
	}
	if ctx.Err() != nil {
		return j.undoStops(ctx.Err())
	}
	return j.atOnce(due, func(m record.Before) error {
		return j.step(j.lasting, func() error {
			if j.isForSet() {
				j.doing("restarting %s", m.Name)
			}
			w, err := j.calls.RestartWorkload(j.lasting, m.Name, j.req.Grace)
			j.reportOn(m.Name, w, err)
			return err
		})
	})
}

// restartProject stops a compose project whole, and then starts it.
func (j *job) restartProject(ctx context.Context, due []record.Before) error {
	mayBeStopping := j.isContinued // the first that still runs, by an order of the last leader
	for _, m := range slices.Backward(due) {
		stop := func() error { return j.stopMember(j.lasting, m.Name) }
		var err error
		if mayBeStopping {
			w, _ := j.calls.Workload(j.lasting, m.Name) // the stop reports an unknown one
			mayBeStopping = !w.HasTree()
			err = j.insist(j.lasting, stop)
		} else {
			err = cmp.Or(ctx.Err(), j.leader.Entitled(j.summary().By, j.req.Need()))
			if err == nil {
				err = j.insist(j.lasting, stop)
			}
		}
		if err != nil {
			return j.undoStops(err)
		}
	}
	return j.startAgain(due)
}

func (j *job) startAgain(members []record.Before) error {
	return j.atOnce(members, func(m record.Before) error {
		return j.insist(j.lasting, func() error { return j.startMember(j.lasting, m.Name) })
	})
}

// undoStops starts the members that ran before a restart, and returns the restart's error. Only their host knows which of
// them have ended, and a start does nothing to the others.
func (j *job) undoStops(failed error) error {
	if errs.KindOf(failed) == errs.Aborted {
		failed = errs.New(errs.Failed, "interrupted")
	}
	ran := slices.DeleteFunc(slices.Clone(j.work.Members), func(m record.Before) bool { return m.Started.IsZero() })
	if err := j.startAgain(ran); err != nil {
		return errs.New(errs.KindOf(failed), "%w; and what was stopped does not start again: %w", failed, err).
			WithNext("%s; drover start %s starts the members that were stopped", cmp.Or(errs.NextOf(err), "fix that"), j.req.Target)
	}
	return errs.New(errs.KindOf(failed), "%w; all that ran before runs", failed)
}
