package criu

import (
	"context"
	"errors"
	"sync"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/internal/calls"
	"drover/internal/freezer"
	"drover/internal/osfile"
)

// planHandover begins to work out how the calls of the rebuilt tree go on.
func (r *restore) planHandover() {
	if r.engine.resumer == nil {
		return
	}
	r.calls = sync.OnceValue(func() calls.Resumption {
		resumption, err := restoredCalls(osfile.Path(r.s.images, "."), r.cgroup, r.pid)
		if err != nil {
			r.engine.log.Warn("the restore may interrupt system calls of the tree", "error", err)
		}
		return resumption
	})
	go r.calls()
}

// release waits for the result of a CRIU that has been told to let the tree go, and lets the tree run.
func (r *restore) release(ctx context.Context) (*rpc.CriuResp, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), defaultTimeout)
	defer cancel()
	thawed := func() error { return nil }
	resp, err := r.s.listen(ctx, func(n *rpc.CriuNotify) (ok, hold bool) {
		if n.GetScript() == "pre-resume" && r.calls != nil && r.freeze.Injector() != nil && r.leaves.done() && freezer.Hold(r.cgroup) == nil {
			resumption := r.calls()
			resumption.Detaching = true
			thawed = inBackground(func() error { return r.freeze.Thaw(resumption) })
		}
		return true, false
	})
	return resp, errors.Join(err, thawed())
}
