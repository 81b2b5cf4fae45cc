package criu

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine/calls"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
)

// planHandover starts to work out how the interrupted system calls of the restored tree continue.
func (r *restore) planHandover() {
	if r.engine.resumer == nil {
		return
	}
	images, err := os.Open(osfile.Path(r.s.images, ".")) // an abort may close the restore's descriptor meanwhile
	if err != nil {
		r.engine.log.Warn("the restore may interrupt system calls of the tree", "error", err)
		return
	}
	r.calls = sync.OnceValue(func() calls.Resumption {
		defer images.Close()
		resumption, err := r.restoredCalls(osfile.Path(images, "."))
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
		switch {
		case n.GetScript() != "pre-resume":
		case r.calls != nil && r.freeze.Injector() != nil && r.leaves.done() && freezer.Hold(r.cgroup) == nil:
			resumption := r.calls()
			resumption.Detaching, resumption.Cloned, resumption.Stopped = true, r.cloner != nil, r.stops
			thawed = inBackground(func() error { return r.thaw(resumption) })
		case (len(r.registers) > 0 || r.cloner != nil) && r.engine.resumer != nil: // CRIU lets the tree go whatever the answer is
			killed := r.killTree()
			thawed = func() error {
				return errors.Join(errors.New("the service's threads cannot be given their registers"), killed)
			}
		}
		return true, false
	})
	if err == nil && resp.GetSuccess() && r.relay != nil && !endsWithin(thawed, handoverTimeout) {
		r.engine.log.Warn("the tree is released, but still waits for its memory before its first instruction", "cgroup", r.cgroup)
		r.unfinishedThaw = thawed
		return resp, nil
	}
	return resp, errors.Join(err, thawed())
}

// thaw hands the released tree over. It kills a tree that stays frozen for lack of its registers.
func (r *restore) thaw(resumption calls.Resumption) error {
	err := r.freeze.Thaw(resumption)
	if err != nil && resumption.NeedsInjector() {
		return errors.Join(err, r.killTree())
	}
	return err
}

// handoverTimeout is how long the release of a lazily restored tree waits for the handover, which uses the tree's
// memory and so waits for the filler. After it the tree counts as running, like one that waits in a page fault of its
// own. Only then can the caller deal with a filler that hangs.
const handoverTimeout = 2 * time.Second

// endsWithin reports whether wait returns within the limit.
func endsWithin(wait func() error, limit time.Duration) bool {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = wait() // the caller asks for the result
	}()
	select {
	case <-ended:
		return true
	case <-time.After(limit):
		return false
	}
}

// freezeCloser closes a restore's Freeze once the handover no longer uses it.
type freezeCloser struct{ r *restore }

// Close does not wait for an unfinished handover.
func (c freezeCloser) Close() error {
	if c.r.unfinishedThaw == nil {
		return c.r.freeze.Close()
	}
	go func() {
		if err := errors.Join(c.r.unfinishedThaw(), c.r.freeze.Close()); err != nil {
			c.r.engine.log.Warn("the released tree was not thawed", "cgroup", c.r.cgroup, "error", err)
		}
	}()
	return nil
}
