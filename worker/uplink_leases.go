package worker

import (
	"context"
	"errors"
	"time"

	"drover/internal/model/lease"
)

// askNextAfter is how long one coordinator is waited for before the next is asked too.
const askNextAfter = 200 * time.Millisecond

// Leases returns the first reply of any coordinator. A lease is too short to wait for a dead one to time out.
func (c *Coordinators) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		from  string
		reply lease.Reply
		err   error
	}
	addresses := c.inTurn()
	results := make(chan result, len(addresses))
	var failed []error
	for asked := 0; len(failed) < len(addresses); {
		if asked < len(addresses) {
			address := addresses[asked]
			asked++
			go func() {
				reply, err := c.client(address).Leases(ctx, req)
				results <- result{address, reply, err}
			}()
		}
		select {
		case r := <-results:
			if r.err == nil {
				c.last.Store(r.from)
				return r.reply, nil
			}
			failed = append(failed, r.err)
		case <-time.After(askNextAfter):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, errors.Join(failed...)
}
