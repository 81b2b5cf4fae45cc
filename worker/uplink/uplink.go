// Package uplink connects a worker to the coordinators: it chooses one, and sends and paces the heartbeats.
//
// Each host tries the coordinators in its own order. That spreads a fleet over them, and the hosts of a dead one over
// the rest.
package uplink

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// Coordinators calls the coordinators in turn, starting with the one that answered last.
type Coordinators struct {
	addresses []string
	client    func(address string) api.Coordinator
	last      atomic.Int64 // index of the one that answered last
}

// New returns the coordinators at these addresses, in an order derived from host.
func New(host string, addresses []string, client func(address string) api.Coordinator) *Coordinators {
	rank := func(address string) []byte {
		sum := sha256.Sum256([]byte(host + " " + address))
		return sum[:]
	}
	addresses = slices.Clone(addresses)
	slices.SortFunc(addresses, func(a, b string) int { return bytes.Compare(rank(a), rank(b)) })
	return &Coordinators{addresses: addresses, client: client}
}

// Call calls f with one coordinator after the other until one answers; an answer may be an error too. It returns
// errs.Unavailable with all reasons if none does.
func (c *Coordinators) Call(ctx context.Context, f func(api.Coordinator) error) error {
	first := int(c.last.Load())
	var all []error
	for i := range c.addresses {
		n := (first + i) % len(c.addresses)
		err := f(c.client(c.addresses[n]))
		if !silent(err) {
			c.last.Store(int64(n))
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		all = append(all, fmt.Errorf("%s: %w", c.addresses[n], err))
	}
	return errs.New(errs.Unavailable, "no coordinator answers: %w", errors.Join(all...)).
		WithNext("see that a majority of the coordinators runs and can be reached from here")
}

// silent reports whether err means that the coordinator did not answer, so another should be tried.
func silent(err error) bool {
	k := errs.KindOf(err)
	return err != nil && (k == errs.Unavailable || k == errs.Timeout || k == errs.Aborted)
}
