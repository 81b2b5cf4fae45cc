package service

import (
	"context"
	"errors"
	"sync"

	"drover/internal/errs"
	"drover/worker/network/heldoutput"
	"drover/worker/points"
	"drover/worker/tree/settings"
)

// heldOutput is the state of a workload whose packets wait for restore points (docs/restore-points.md#held-output).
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

// flush sends the packets that wait.
func (o *heldOutput) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queue != nil {
		o.queue.Flush()
	}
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
	was = o.stopping
	o.stopping = stopping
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
	svc, unknown := h.listed(name)
	if unknown != nil {
		return nil // it has no output here
	}
	if hold {
		if err := svc.Record().Spec.MayHoldOutput(); err != nil {
			return err
		}
		if harm := settings.InodeHarm(svc.Record().Pids()); harm != "" {
			return errs.New(errs.Refused, "a failover cannot keep the connections of service %s: %s", name, harm).
				WithNext("protect it without --hold-output")
		}
		if err := heldoutput.Probe(); err != nil {
			return err
		}
		svc.heldOutput.want(true)
		return nil
	}
	if !h.HoldsOutput(name) {
		return nil
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	svc.heldOutput.want(false)
	return svc.releaseOutputLocked()
}

// HoldsOutput reports whether a workload's output is held, or is about to be.
func (h *Host) HoldsOutput(name string) bool {
	svc, err := h.listed(name)
	return err == nil && (svc.heldOutput.isWanted() || svc.Record().OutputHeld)
}

// releaseOutputLocked stops holding a workload's output, and sends the packets that wait.
func (svc *Service) releaseOutputLocked() error {
	r := svc.Record()
	if !r.OutputHeld {
		return nil
	}
	svc.heldOutput.flush() // first: the kernel drops the queued datagrams with the rules
	if err := heldoutput.Remove(svc.host.here.Address(r.Spec).NetNS()); err != nil {
		return err
	}
	svc.heldOutput.close(true)
	r.OutputHeld = false
	return svc.host.here.Store.Put(r)
}

// endHeldOutput frees the queue of a network namespace that is about to be deleted.
func (h *Host) endHeldOutput(name string) {
	o := &h.service(name).heldOutput
	o.want(false)
	o.close(o.setStopping(false))
}

// dropHeldOutputs discards all output that waits. The rules stay for the next worker.
func (h *Host) dropHeldOutputs() {
	for _, svc := range h.allServices() {
		o := &svc.heldOutput
		o.close(false)
	}
}

// pauseInputLocked pauses the workload's incoming packets for a dump that includes its connections, if its output is to
// be held. It notes in taken.Output which waiting packets that dump covers. first says that this is the tree's first
// point. The caller passes the dump's result through resume.
func (svc *Service) pauseInputLocked(first bool, taken *points.Taken) (resume func(error) error, err error) {
	r := svc.Record()
	begins := !r.OutputHeld
	// Clients need not wait while all of the memory is sent for the first time.
	if !svc.heldOutput.isWanted() || begins && first {
		return func(err error) error { return err }, nil
	}
	r.OutputHeld = true
	if begins {
		if err := svc.host.here.Store.Put(r); err != nil {
			return nil, err
		}
	}
	undo := func(err error) error { // a tree whose connections cannot be dumped is not cut off for that
		if err != nil && begins {
			return errors.Join(err, svc.releaseOutputLocked())
		}
		return err
	}
	p, err := svc.heldOutput.open(svc.host.here.Address(r.Spec).NetNS())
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

// setStopping sets whether an operator is ending the service's tree. Its last packets then go out without a restore point.
func (svc *Service) setStopping(stopping bool) { svc.heldOutput.setStopping(stopping) }
