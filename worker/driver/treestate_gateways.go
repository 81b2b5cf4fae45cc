package driver

import (
	"net/netip"
	"os"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/network/routed"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// A workload in a cluster network reaches the outside through a gateway: a host that translates its address. An open
// connection must keep its gateway when the workload moves, because the peer knows only the gateway's address.

// gatewaysImage is the file among the images that holds the workload's routed.Gateways.
const gatewaysImage = "drover-doors.img"

// dumpGateways returns the hook that saves the gateways of the workload with the cluster address addr.
func dumpGateways(h *resources.Host, r records.Record, addr netip.Addr) hooks.Dump {
	return hooks.Dump{
		Name: hooks.Gateways,
		WhileFrozen: func(req engine.DumpRequest) error {
			gateways, err := h.Router.GatewaysOf(addr, r.Role == migration.Source)
			if err != nil {
				return err
			}
			return writeImage(req.Images, gatewaysImage, gateways)
		},
	}
}

// relay makes this host the gateway for the connections that a dumped tree has at the host's own address.
func relay(r *routed.Router, images *os.File, p sockets.CutPolicy) error {
	all, err := sockets.Readdress(files.Through(images), p)
	if err != nil || len(all) == 0 {
		return err
	}
	var gateways routed.Gateways
	if err := readImage(images, gatewaysImage, &gateways); err != nil {
		return err
	}
	translated, err := r.Relay(p.Address, all)
	if err != nil {
		return err
	}
	gateways.Tails = append(gateways.Tails, translated...)
	return writeImage(images, gatewaysImage, gateways)
}

// restoreGateways returns the hook that routes the restored connections of the workload at addr through their gateways.
func restoreGateways(h *resources.Host, r records.Record, addr netip.Addr) hooks.Restore {
	return hooks.Restore{
		Name: hooks.Gateways,
		ImagesReady: func(req engine.RestoreRequest) error {
			var gateways routed.Gateways
			if err := readImage(req.Images, gatewaysImage, &gateways); err != nil {
				return err
			}
			open, err := connectionsToRoute(r.Spec, gateways, req)
			if err != nil {
				return err
			}
			return h.Router.Arrive(addr, gateways, open)
		},
		After: func(req engine.RestoreRequest, _ engine.Hold) error {
			if r.Role == migration.Target {
				h.GrowUDPBuffers(r.Spec.Name, cgroup.Group(req.Cgroup))
			}
			return nil
		},
	}
}

// connectionsToRoute returns the connections in the images that may need a gateway.
func connectionsToRoute(spec workload.Spec, gateways routed.Gateways, req engine.RestoreRequest) (open []routes.Connection, err error) {
	switch {
	case !spec.HasOwnNetwork(): // only relayed connections have a gateway; closed ones need it too, to send their resets
		for _, t := range gateways.Tails {
			open = append(open, t.Connection)
		}
	case !req.Options.ClosedTCP && (gateways.Host != 0 || len(gateways.Tails) > 0):
		all, err := image.Connections(files.Through(req.Images))
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			open = append(open, routes.Connection{Local: c.Local, Peer: c.Peer})
		}
	}
	return open, nil
}
