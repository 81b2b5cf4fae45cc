package workloads

import (
	"context"
	"errors"
	"sync"

	"drover/worker/internal/network/heldoutput"
	"drover/worker/internal/snapshot/points"
)

// heldOutput is the state of a workload whose packets wait for restore points (docs/failover.md#held-output).
type heldOutput struct {
	mu       sync.Mutex
	wanted   bool               // by the last order
	stopping bool               // an operator ends the tree: its last packets go out without a point
	queue    *heldoutput.Buffer // nil before this worker's first point with connections
}

// close ends the holding by this process. With flush the packets that wait are sent, else discarded.
func (o *heldOutput) close(flush bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queue != nil {
		if flush {
			o.queue.Flush()
		}
		o.queue.Close()
	}
	o.queue = nil
}

func (o *heldOutput) want(wanted bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.wanted = wanted
}

func (o *heldOutput) isWanted() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.wanted
}

func (o *heldOutput) isOpen() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.queue != nil
}

// setStopping sets whether an operator ends the tree, and returns the value before.
func (o *heldOutput) setStopping(stopping bool) (was bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	was, o.stopping = o.stopping, stopping
	return was
}

func (o *heldOutput) open(netns string) (_ *heldoutput.Buffer, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queue == nil {
		o.queue, err = heldoutput.Open(netns)
	}
	return o.queue, err
}

// HoldOutput sets whether a workload's output waits for restore points. Turning it on takes effect with a later point;
// turning it off takes effect at once.
func (h *Host) HoldOutput(ctx context.Context, name string, hold bool) error {
	e, unknown := h.known(name)
	if unknown != nil {
		return nil // it has no output here
	}
	if hold {
		if err := h.record(e).Spec.MayHoldOutput(); err != nil {
			return err
		}
		if err := heldoutput.Probe(); err != nil {
			return err
		}
		e.output.want(true)
		return nil
	}
	if !h.HoldsOutput(name) {
		return nil
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	e.output.want(false)
	return h.releaseOutput(e)
}

// HoldsOutput reports whether a workload's output is held, or is about to be.
func (h *Host) HoldsOutput(name string) bool {
	e, err := h.known(name)
	return err == nil && (e.output.isWanted() || h.record(e).OutputHeld)
}

// releaseOutput lets a workload's output pass. The caller has e's turn.
func (h *Host) releaseOutput(e *entry) error {
	r := h.record(e)
	if !r.OutputHeld {
		return nil
	}
	if err := heldoutput.Remove(h.here.Address(r.Spec).NetNS()); err != nil {
		return err
	}
	e.output.close(true)
	r.OutputHeld = false
	return h.store.Put(r)
}

// endHeldOutput frees the queue of a network namespace that is about to be deleted.
func (h *Host) endHeldOutput(name string) {
	o := &h.entry(name).output
	o.want(false)
	o.close(o.setStopping(false))
}

// dropAllOutput discards all output that waits. The rules stay for the next worker.
func (h *Host) dropAllOutput() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, e := range h.all {
		e.output.close(false)
	}
}

// pauseInput prepares a dump with connections, if the output is to be held, and notes in taken.Output what that dump
// covers. The caller has the turn, and passes the dump's result through resume.
func (t *taker) pauseInput(taken *points.Taken) (resume func(error) error, err error) {
	e := t.e
	r := t.h.record(e)
	begins := !r.OutputHeld
	// Clients need not wait while all of the memory is sent for the first time.
	if !e.output.isWanted() || begins && t.First() {
		return func(err error) error { return err }, nil
	}
	if r.OutputHeld = true; begins {
		if err := t.h.store.Put(r); err != nil {
			return nil, err
		}
	}
	undo := func(err error) error { // a tree whose connections cannot be dumped is not cut off for that
		if err != nil && begins {
			return errors.Join(err, t.h.releaseOutput(e))
		}
		return err
	}
	p, err := e.output.open(t.h.here.Address(r.Spec).NetNS())
	if err != nil {
		return nil, undo(err)
	}
	covered := p.Pause()
	taken.Output = &points.HeldOutput{Release: func() { p.Release(covered) }, Waiting: p.Waiting()}
	return func(err error) error {
		p.Resume()
		return undo(err)
	}, nil
}
