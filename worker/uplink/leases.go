package uplink

import (
	"context"
	"errors"
	"time"

	"drover/internal/lease"
)

// askNextAfter is how long one coordinator is waited for before the next is asked too.
const askNextAfter = 200 * time.Millisecond

// Leases returns the first reply of any coordinator. A lease is too short to wait for a dead one to time out.
func (c *Coordinators) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		from  int
		reply lease.Reply
		err   error
	}
	results, first := make(chan result, len(c.addresses)), int(c.last.Load())
	var failed []error
	for asked := 0; len(failed) < len(c.addresses); {
		if asked < len(c.addresses) {
			n := (first + asked) % len(c.addresses)
			asked++
			go func() {
				reply, err := c.client(c.addresses[n]).Leases(ctx, req)
				results <- result{n, reply, err}
			}()
		}
		select {
		case r := <-results:
			if r.err == nil {
				c.last.Store(int64(r.from))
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
