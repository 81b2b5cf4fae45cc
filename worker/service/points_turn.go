package service

import (
	"context"

	"drover/worker/barrier"
)

// turn is a restore point's exclusive use of a tree: the doctor does not inspect the tree, and no health check runs in it.
type turn struct {
	taker *Taker
	with  *barrier.Party

	asked bool
	undo  []func()
	err   error // why the point has not got its turn
}

// ready is the argument of snapshot.Points.Begin. It waits for the turn only when all trees have been copied, so that no
// health check is delayed by another tree's rounds. It does so before any is frozen, so that none pauses for it.
func (u *turn) ready(ctx context.Context) (again bool) {
	again = u.with.Ready(ctx)
	if again || u.asked {
		return again
	}
	u.asked = true
	return u.with.Prepare(ctx, func() {
		t := u.taker
		var unlock func()
		unlock, u.err = t.svc.lockTree(ctx, allReaders)
		if u.err == nil {
			u.undo = []func(){t.Driver.Inspector.HoldChecks(ctx, t.svc.host.log, t.Record.Spec, t.Record.Place.Cgroup), unlock}
		}
	})
}

// end ends the turn, if it has begun. It is idempotent.
func (u *turn) end() {
	for _, f := range u.undo {
		f()
	}
	u.undo = nil
}
