package service

import (
	"context"
	"math"
)

// allReaders is the weight of a dump for a restore point, which excludes every inspection.
const allReaders = math.MaxInt32

// BetweenPoints waits until no restore point of a workload is being dumped, and delays the next dump until done is
// called. It is for the checks before a move: during a dump the tree is traced and has CRIU's code in it, so they would
// refuse it.
func (h *Host) BetweenPoints(ctx context.Context, name string) (done func(), err error) {
	svc, unknown := h.listed(name)
	if unknown != nil {
		return func() {}, nil //nolint:nilerr // the caller finds that out
	}
	return svc.lockTree(ctx, 1)
}

// lockTree acquires the service's treeLock: with weight 1 for an inspection, and with allReaders for a dump.
func (svc *Service) lockTree(ctx context.Context, weight int64) (done func(), err error) {
	if err := svc.treeLock.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	return func() { svc.treeLock.Release(weight) }, nil
}
