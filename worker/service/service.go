package service

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"drover/internal/errs"
	"drover/worker/files/programs"
	"drover/worker/output"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// retryEvery is the pause between the attempts of a background task that must succeed in the end.
const retryEvery = time.Second

// Service is one workload of this host. It has the lock that serialises all changes, and through its record the tree and
// the resources. It lasts as long as the worker, across the workload's trees.
//
// A method whose name ends in Locked needs the lock. One that takes a record works on that copy, so that a caller can
// change the record in several steps and save it once.
type Service struct {
	Name string

	// filling says that the tree was restored lazily, and still lacks some of its memory.
	filling atomic.Bool
	// mayBeArmed says that the record has the service as disarmed, and its manager has yet to confirm that to this worker.
	mayBeArmed atomic.Bool

	host    *Host
	lock    chan struct{} // has an element while somebody changes the workload or its record
	unsaved atomic.Bool   // see keepLocked

	// The life of its trees.
	endOrders    atomic.Int64          // counts the orders to end its tree
	unfilled     atomic.Pointer[error] // why the filler of the latest tree has failed; its own report goes with the tree
	wakeups      atomic.Int64          // calls of awaitNext since its task began; 0 if none runs
	keeperQuits  atomic.Bool           // the keeper was told to quit, so its end deserves no warning
	testedKeeper atomic.Value          // see mayHideFilter
	outputTender output.Tender

	// Its restore points.
	treeLock   *semaphore.Weighted // inspections of the tree share it, and a dump has it alone; see lockTree
	heldOutput heldOutput

	mu           sync.Mutex // guards the next three fields
	exited       chan struct{}
	trouble      string
	troubleSince time.Time

	// These keep their last measurements for Status.
	memory settings.MemoryGauge
	cpu    cgroup.Meter
	stale  programs.StaleGauge
}

func newService(h *Host, name string) *Service {
	return &Service{Name: name, host: h, lock: make(chan struct{}, 1), treeLock: semaphore.NewWeighted(allReaders)}
}

// acquireLock acquires the right to change the workload and its record. It fails if ctx ends first.
func (svc *Service) acquireLock(ctx context.Context) (unlock func(), err error) {
	select {
	case svc.lock <- struct{}{}:
		return func() { <-svc.lock }, nil
	case <-ctx.Done():
		return nil, errs.New(errs.KindOf(ctx.Err()), "service %s is busy: %w", svc.Name, ctx.Err())
	}
}

// withLock calls f under the workload's lock.
func (svc *Service) withLock(ctx context.Context, f func() error) error {
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return f()
}

// Record returns a copy of the workload's record.
func (svc *Service) Record() records.Record { return svc.host.here.Store.Get(svc.Name) }

// newTree notes that the workload has a new process tree. The caller closes the channel once it has recorded that
// tree's exit.
func (svc *Service) newTree() chan struct{} {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.exited = make(chan struct{})
	return svc.exited
}

// exitChannel returns a channel that is closed once the exit of the latest tree is recorded. It is nil before newTree.
func (svc *Service) exitChannel() <-chan struct{} {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.exited
}

// setTrouble sets the ongoing problem shown in the workload's status. "" clears it.
func (svc *Service) setTrouble(what string) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	switch {
	case what == "":
		svc.troubleSince = time.Time{}
	case svc.trouble == "":
		svc.troubleSince = time.Now().UTC()
	}
	svc.trouble = what
}
