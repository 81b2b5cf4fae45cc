package service

import (
	"context"
	"slices"
	"time"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/records"
	"drover/worker/resources"
)

// startsWithin is how long an order waits for a service manager to complete a start.
const startsWithin = time.Minute

const (
	// startGrace is how long a new tree is watched, so that a command that fails at once is not reported as running.
	startGrace = 100 * time.Millisecond
	// steadyAfter is how long a new tree must last for an order to start it to succeed. It is watched for up to
	// steadyWithin while it keeps the processor or the disk busy, because a slow host has not read its settings by then.
	steadyAfter  = time.Second
	steadyWithin = 5 * time.Second
	// recordWithin bounds the wait for an exit to be recorded.
	recordWithin = 5 * time.Second
)

// awaitStart waits for the outcome of a start that was ordered at began, and returns the workload's status. It returns
// once there is a new tree, the start has failed, or no tree is coming any more. was is the record of the tree to be
// replaced, or nil.
func (svc *Service) awaitStart(ctx context.Context, was *records.Record, began time.Time) workload.Status {
	ctx, cancel := context.WithTimeout(ctx, startsWithin)
	defer cancel()
	for {
		r := svc.Record()
		old := was != nil && r.Alive() && r.Pid == was.Pid && r.Birth == was.Birth
		coming := r.State == workload.Starting || r.HasEnded() && (r.Again || r.End.Restarts() && !(r.End.Failed() && r.End.At.After(began)))
		if !old && !coming || !wait.Sleep(ctx, pollEvery/5) { // there is no event to wait for
			return svc.afterGrace(ctx, svc.Status())
		}
	}
}

// awaitSteady is awaitStart, and then watches the new tree until it has settled. If it ends meanwhile, the status is that
// after its end.
func (svc *Service) awaitSteady(ctx context.Context, was *records.Record, began time.Time) workload.Status {
	st := svc.awaitStart(ctx, was, began)
	if st.State != workload.Running {
		return st
	}
	r := svc.Record()
	exit := svc.exitChannel()
	watched := time.Now()
	for !closedWithin(ctx, exit, pollEvery) && ctx.Err() == nil {
		if took := time.Since(watched); took > steadyWithin || took > steadyAfter && !isWorking(r) {
			break
		}
	}
	if resources.GonePid(r.Pid) {
		closedWithin(ctx, exit, recordWithin)
	}
	return svc.Status()
}

// isWorking reports whether a process of r's tree is runnable, or waits for the disk.
func isWorking(r records.Record) bool {
	return slices.ContainsFunc(r.Pids(), func(pid int) bool {
		p, err := proc.Stat(pid)
		return err == nil && (p.State == "R" || p.State == "D")
	})
}

// afterGrace returns st, the status of a workload that was just started. If its command ends within startGrace, it
// returns the status after that end instead.
func (svc *Service) afterGrace(ctx context.Context, st workload.Status) workload.Status {
	exit := svc.exitChannel()
	if !st.Spec.Traits().Restarts && endsAtOnce(ctx, st, exit) {
		notes := st.Notes
		st = svc.Status()
		st.Notes = notes
	}
	return st
}

// endsAtOnce reports whether a new tree ends within startGrace. exit is closed once its end is recorded.
func endsAtOnce(ctx context.Context, st workload.Status, exit <-chan struct{}) bool {
	return st.State == workload.Running && (closedWithin(ctx, exit, startGrace) || resources.GonePid(st.Pid) && closedWithin(ctx, exit, recordWithin))
}

// closedWithin reports whether c was closed in time.
func closedWithin(ctx context.Context, c <-chan struct{}, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-c:
		return true
	case <-ctx.Done():
	case <-t.C:
	}
	return false
}
