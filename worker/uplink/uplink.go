// Package uplink is a worker's way to the coordinators: which one it asks, how it says its heartbeats, and when.
//
// Each host has its own order of the coordinators, so that a fleet is spread over them, and the hosts of one that dies
// are spread over the others.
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

// Coordinators calls any coordinator that answers, the last one that did first.
type Coordinators struct {
	addresses []string
	client    func(address string) api.Coordinator
	last      atomic.Int64 // index of the one that answered last
}

// New returns the coordinators at these addresses in the order of a host.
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

// silent says whether err is no answer: another coordinator may have one.
func silent(err error) bool {
	k := errs.KindOf(err)
	return err != nil && (k == errs.Unavailable || k == errs.Timeout || k == errs.Aborted)
}
