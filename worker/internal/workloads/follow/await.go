package follow

import (
	"context"
	"time"

	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/workloads/registry"
)

// startsWithin is how long an order waits for a service manager to complete a start.
const startsWithin = time.Minute

const (
	// startGrace is how long a new tree is watched, so that a command that fails at once is not reported as running.
	startGrace = 100 * time.Millisecond
	// recordWithin bounds the wait for an exit to be recorded.
	recordWithin = 5 * time.Second
)

// AwaitStart waits for the outcome of a start that was ordered at began, and returns the workload's status. It returns
// once there is a new tree, the start has failed, or no tree is coming any more. was is the record of the tree to be
// replaced, or nil.
func (fo *Follower) AwaitStart(ctx context.Context, e *registry.Entry, was *records.Record, began time.Time) workload.Status {
	ctx, cancel := context.WithTimeout(ctx, startsWithin)
	defer cancel()
	for {
		r := e.Record()
		old := was != nil && r.Alive() && r.Pid == was.Pid && r.Birth == was.Birth
		coming := r.State == workload.Starting || r.HasEnded() && (r.Again || r.End.Restarts() && !(r.End.Failed() && r.End.At.After(began)))
		if !old && !coming || !wait.Sleep(ctx, pollEvery/5) { // there is no event to wait for
			return fo.AfterGrace(ctx, e, e.Status())
		}
	}
}

// AfterGrace returns st, the status of a workload that was just started. If its command ends within startGrace, it
// returns the status after that end instead.
func (fo *Follower) AfterGrace(ctx context.Context, e *registry.Entry, st workload.Status) workload.Status {
	exit := e.Exited()
	if !st.Spec.Traits().Restarts && endsAtOnce(ctx, st, exit) {
		notes := st.Notes
		st = e.Status()
		st.Notes = notes
	}
	return st
}

// endsAtOnce reports whether a new tree ends within startGrace. exit is closed once its end is recorded.
func endsAtOnce(ctx context.Context, st workload.Status, exit <-chan struct{}) bool {
	return st.State == workload.Running && (ClosedWithin(ctx, exit, startGrace) || resources.GonePid(st.Pid) && ClosedWithin(ctx, exit, recordWithin))
}

// ClosedWithin reports whether c was closed in time.
func ClosedWithin(ctx context.Context, c <-chan struct{}, d time.Duration) bool {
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
