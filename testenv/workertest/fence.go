// Package workertest lends parts of the worker to tests outside it, which cannot import worker/internal.
package workertest

import (
	"context"
	"net/netip"

	"drover/worker/network"
)

// Fence puts a worker's real fence around an address in the network namespace at ns.
func Fence(ctx context.Context, ns string, address netip.Addr) (lift func() error, err error) {
	return func() error { return network.Unfence(ctx, ns, address) }, network.Fence(ctx, ns, address)
}
