package service

import (
	"context"
	"math"
	"sync"

	"golang.org/x/sync/semaphore"
)

// allReaders is the weight of a dump for a restore point, which excludes every inspection.
const allReaders = math.MaxInt32

// BetweenPoints waits until no restore point of a workload is being dumped, and delays the next dump until done is
// called. It is for the checks before a move: during a dump the tree is traced and has CRIU's code in it, so they would
// refuse it.
func (ca *Capturer) BetweenPoints(ctx context.Context, name string) (done func(), err error) {
	e, unknown := ca.Registry.Listed(name)
	if unknown != nil {
		return func() {}, nil //nolint:nilerr // the caller finds that out
	}
	return ca.lockTree(ctx, e, 1)
}

// treeLock is a readers-writer lock that a context can interrupt. Inspections of a tree share it; a dump has it alone.
type treeLock struct {
	once    sync.Once
	readers *semaphore.Weighted
}

// lockTree acquires e's treeLock: with weight 1 for an inspection, and with allReaders for a dump.
func (ca *Capturer) lockTree(ctx context.Context, e *Entry, weight int64) (done func(), err error) {
	lock := ca.treeLocks.Of(e)
	lock.once.Do(func() { lock.readers = semaphore.NewWeighted(allReaders) })
	if err := lock.readers.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	return func() { lock.readers.Release(weight) }, nil
}
