package doctor

import (
	"context"
	"net/netip"

	"drover/internal/errs"
	"drover/internal/model/routes"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// Tunnel is the part of routed.Router that tests a cluster network, which drover tunnels between hosts.
type Tunnel interface {
	Probe(ctx context.Context, addr netip.Addr, host string) (routes.Network, error)
	Narrow(routes.Network) string
}

// checkTunnel tests the tunnel between this host and the source, for a workload in a cluster network.
func (d Doctor) checkTunnel(ctx context.Context, f *check.Findings, inv workerapi.Inventory) {
	addr, ok := inv.Spec.Routed()
	if !ok {
		return
	}
	if d.Tunnel == nil {
		f.Refuse("address", "choose another target", "this worker has no networks")
	} else if n, err := d.Tunnel.Probe(ctx, addr, inv.Host); err != nil {
		f.Refuse("address", errs.NextOf(err), "%v", err)
	} else if why := d.Tunnel.Narrow(n); why != "" {
		f.Warn("address", "raise the link's MTU", "%s", why)
	} else {
		f.OK("address", "%s is in network %s, and packets of %d bytes pass to and from %s", addr, n.Name, n.MTU, inv.Host)
	}
}
