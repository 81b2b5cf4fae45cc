package workloads

import (
	"context"
	"math"
)

// allReaders is the weight of a dump for a restore point, which excludes every inspection.
const allReaders = math.MaxInt32

// BetweenPoints waits until no restore point is being dumped of a workload, and delays the next until done is called.
// During a dump the tree is traced and has CRIU's code in it, and the doctor would refuse to move it.
func (h *Host) BetweenPoints(ctx context.Context, name string) (done func(), err error) {
	e, unknown := h.known(name)
	if unknown != nil {
		return func() {}, nil //nolint:nilerr // the caller finds that out
	}
	return e.lockTree(ctx, 1)
}

func (e *entry) lockTree(ctx context.Context, weight int64) (done func(), err error) {
	if err := e.readers.Acquire(ctx, weight); err != nil {
		return nil, err
	}
	return func() { e.readers.Release(weight) }, nil
}
