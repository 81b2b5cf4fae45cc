package networks

import (
	"cmp"
	"context"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/routes"
)

// rangeWithin bounds a host's check of its addresses and routes.
const rangeWithin = 10 * time.Second

// checkRange fails if a host uses a part of a new network's range. A host that is silent does not refuse: once it
// has the network, it reports an overlap to `drover health`.
func (ns *Networks) checkRange(ctx context.Context, n routes.Network) error {
	ctx, cancel := context.WithTimeout(ctx, rangeWithin)
	defer cancel()
	hosts := ns.node.Hosts()
	conflicts := make([]error, len(hosts))
	var calls sync.WaitGroup
	for i, h := range hosts {
		calls.Go(func() {
			worker, err := ns.fleet.Awake(h.Name)
			if err == nil {
				err = worker.CheckRange(ctx, n)
			}
			if err != nil && errs.KindOf(err) == errs.Conflict {
				conflicts[i] = err
			}
		})
	}
	calls.Wait()
	return cmp.Or(conflicts...)
}
