package service

import (
	"context"
	"errors"
	"sync"

	"drover/internal/errs"
	"drover/worker/network/heldoutput"
	"drover/worker/points"
	"drover/worker/resources"
	"drover/worker/tree/settings"
)

// Outputs holds back the packets that a workload sends until a restore point covers them, so that a failover loses
// nothing that a client has been told.
type Outputs struct {
	Here     *resources.Host
	Registry *Registry

	held Table[heldOutput]
}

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

// Hold sets whether a workload's output waits for restore points. Turning it on takes effect with a later point;
// turning it off takes effect at once.
func (ou *Outputs) Hold(ctx context.Context, name string, hold bool) error {
	e, unknown := ou.Registry.Listed(name)
	if unknown != nil {
		return nil // it has no output here
	}
	if hold {
		if err := e.Record().Spec.MayHoldOutput(); err != nil {
			return err
		}
		if harm := settings.InodeHarm(e.Record().Pids()); harm != "" {
			return errs.New(errs.Refused, "a failover cannot keep the connections of service %s: %s", name, harm).
				WithNext("protect it without --hold-output")
		}
		if err := heldoutput.Probe(); err != nil {
			return err
		}
		ou.held.Of(e).want(true)
		return nil
	}
	if !ou.Holds(name) {
		return nil
	}
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	ou.held.Of(e).want(false)
	return ou.ReleaseLocked(e)
}

// Holds reports whether a workload's output is held, or is about to be.
func (ou *Outputs) Holds(name string) bool {
	e, err := ou.Registry.Listed(name)
	return err == nil && (ou.held.Of(e).isWanted() || e.Record().OutputHeld)
}

// ReleaseLocked stops holding a workload's output, and sends the packets that wait.
func (ou *Outputs) ReleaseLocked(e *Entry) error {
	r := e.Record()
	if !r.OutputHeld {
		return nil
	}
	ou.held.Of(e).flush() // first: the kernel drops the queued datagrams with the rules
	if err := heldoutput.Remove(ou.Here.Address(r.Spec).NetNS()); err != nil {
		return err
	}
	ou.held.Of(e).close(true)
	r.OutputHeld = false
	return ou.Here.Store.Put(r)
}

// End frees the queue of a network namespace that is about to be deleted.
func (ou *Outputs) End(name string) {
	o := ou.held.Of(ou.Registry.Entry(name))
	o.want(false)
	o.close(o.setStopping(false))
}

// DropAll discards all output that waits. The rules stay for the next worker.
func (ou *Outputs) DropAll() {
	for _, o := range ou.held.All() {
		o.close(false)
	}
}

// PauseInputLocked pauses the workload's incoming packets for a dump that includes its connections, if its output is to
// be held. It notes in taken.Output which waiting packets that dump covers. first says that this is the tree's first
// point. The caller passes the dump's result through resume.
func (ou *Outputs) PauseInputLocked(e *Entry, first bool, taken *points.Taken) (resume func(error) error, err error) {
	r := e.Record()
	begins := !r.OutputHeld
	// Clients need not wait while all of the memory is sent for the first time.
	if !ou.held.Of(e).isWanted() || begins && first {
		return func(err error) error { return err }, nil
	}
	if r.OutputHeld = true; begins {
		if err := ou.Here.Store.Put(r); err != nil {
			return nil, err
		}
	}
	undo := func(err error) error { // a tree whose connections cannot be dumped is not cut off for that
		if err != nil && begins {
			return errors.Join(err, ou.ReleaseLocked(e))
		}
		return err
	}
	p, err := ou.held.Of(e).open(ou.Here.Address(r.Spec).NetNS())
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

// SetStopping sets whether an operator is ending e's tree. Its last packets then go out without a restore point.
func (ou *Outputs) SetStopping(e *Entry, stopping bool) { ou.held.Of(e).setStopping(stopping) }
