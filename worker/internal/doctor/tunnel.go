package doctor

import (
	"context"
	"net/netip"

	"drover/internal/errs"
	"drover/internal/model/routes"
	workerapi "drover/worker/api"
)

// Tunnel is the part of routed.Router that tries a network.
type Tunnel interface {
	Probe(ctx context.Context, addr netip.Addr, host string) (routes.Network, error)
	Narrow(routes.Network) string
}

// judgeTunnel tries the way that the packets of a workload in a cluster network will take.
func (d Doctor) judgeTunnel(ctx context.Context, inv workerapi.Inventory, host string) []workerapi.Finding {
	addr, ok := inv.Spec.Routed()
	if !ok {
		return nil
	}
	f := &findings{host: host}
	if d.Tunnel == nil {
		f.no("address", "choose another target", "this worker has no networks")
	} else if n, err := d.Tunnel.Probe(ctx, addr, inv.Host); err != nil {
		f.no("address", errs.NextOf(err), "%v", err)
	} else if why := d.Tunnel.Narrow(n); why != "" {
		f.warn("address", "raise the link's MTU", "%s", why)
	} else {
		f.ok("address", "%s is in network %s, and packets of %d bytes pass to and from %s", addr, n.Name, n.MTU, inv.Host)
	}
	return f.list
}
