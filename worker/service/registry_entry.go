package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/worker/files/programs"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// Entry is one workload of this host. It lasts as long as the worker, across the workload's process trees.
type Entry struct {
	Name string
	// Filling says that the tree was restored lazily, and still lacks some of its memory.
	Filling atomic.Bool
	// MayBeArmed says that the record has the service as disarmed, and its manager has yet to confirm that to this worker.
	MayBeArmed atomic.Bool

	reg     *Registry
	lock    chan struct{} // has an element while somebody changes the workload or its record
	unsaved atomic.Bool   // see KeepLocked

	mu           sync.Mutex // guards the next three fields
	exited       chan struct{}
	trouble      string
	troubleSince time.Time

	// These keep their last measurements for Status.
	memory settings.MemoryGauge
	cpu    cgroup.Meter
	stale  programs.StaleGauge
}

// Lock acquires the right to change the workload and its record. It fails if ctx ends first.
func (e *Entry) Lock(ctx context.Context) (unlock func(), err error) {
	select {
	case e.lock <- struct{}{}:
		return func() { <-e.lock }, nil
	case <-ctx.Done():
		return nil, errs.New(errs.KindOf(ctx.Err()), "service %s is busy: %w", e.Name, ctx.Err())
	}
}

// WithLock calls f under the workload's lock.
func (e *Entry) WithLock(ctx context.Context, f func() error) error {
	unlock, err := e.Lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return f()
}

// Record returns a copy of the workload's record.
func (e *Entry) Record() records.Record { return e.reg.here.Store.Get(e.Name) }

// NewTree notes that the workload has a new process tree. The caller closes the channel once it has recorded that
// tree's exit.
func (e *Entry) NewTree() chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.exited = make(chan struct{})
	return e.exited
}

// Exited returns a channel that is closed once the exit of the latest tree is recorded. It is nil before NewTree.
func (e *Entry) Exited() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.exited
}

// SetTrouble sets the ongoing problem shown in the workload's status. "" clears it.
func (e *Entry) SetTrouble(what string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch {
	case what == "":
		e.troubleSince = time.Time{}
	case e.trouble == "":
		e.troubleSince = time.Now().UTC()
	}
	e.trouble = what
}
