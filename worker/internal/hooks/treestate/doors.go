package treestate

import (
	"context"
	"os"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/wait"
	"drover/worker/internal/files"
	"drover/worker/internal/network/routed"
	"drover/worker/internal/network/sockets"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/external"
)

// doorsImage has the routed.Doors of a workload in a cluster network.
const doorsImage = "drover-doors.img"

// doorman is an engine that keeps a workload in a cluster network in touch with the world outside.
type doorman struct {
	engine.Engine
	h   *resources.Host
	rec records.Record
}

// Dump implements engine.Engine.
func (d doorman) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	if addr, ok := d.rec.Spec.Routed(); ok && d.h.Router != nil {
		AlsoAtFreeze(&req, func() error {
			doors, err := d.h.Router.GatewaysOf(addr, d.rec.Role == migration.Source)
			if err != nil {
				return err
			}
			return writeImage(req.Images, doorsImage, doors)
		})
	}
	return d.Engine.Dump(ctx, req)
}

// relay makes this host the door for the connections that a dumped tree has at the host's own address.
func relay(r *routed.Router, images *os.File, p external.Policy) error {
	all, err := external.Readdress(files.Through(images), p)
	if err != nil || len(all) == 0 {
		return err
	}
	var doors routed.Gateways
	if err := readImage(images, doorsImage, &doors); err != nil {
		return err
	}
	tails, err := r.Relay(p.Address, all)
	if err != nil {
		return err
	}
	doors.Translated = append(doors.Translated, tails...)
	return writeImage(images, doorsImage, doors)
}

// Restore implements engine.Engine.
func (d doorman) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	addr, ok := d.rec.Spec.Routed()
	if !ok || d.h.Router == nil {
		return d.Engine.Restore(ctx, req)
	}
	OnceReady(&req, func() error {
		var doors routed.Gateways
		if err := readImage(req.Images, doorsImage, &doors); err != nil {
			return err
		}
		var open []routes.Connection
		switch {
		case !d.rec.Spec.HasOwnNetwork(): // only relayed connections have a door, which the resets of closed ones need too
			for _, t := range doors.Translated {
				open = append(open, t.Connection)
			}
		case !req.Options.ClosedTCP && (doors.Host != 0 || len(doors.Translated) > 0):
			all, err := image.Connections(files.Through(req.Images))
			if err != nil {
				return err
			}
			for _, c := range all {
				open = append(open, routes.Connection{Local: c.Local, Peer: c.Peer})
			}
		}
		return d.h.Router.Arrive(addr, doors, open)
	})
	hold, err := d.Engine.Restore(ctx, req)
	if err == nil && d.rec.Role == migration.Target {
		d.makeRoom(cgroup.Group(req.Cgroup))
	}
	return hold, err
}

// roomFor is how long a tree has to work off the datagrams that have waited for it.
const roomFor = 10 * time.Second

// makeRoom lets the tree's UDP sockets take all those datagrams at once. Without it some may be lost, so a failure is
// only logged.
func (d doorman) makeRoom(g cgroup.Group) {
	pids, err := g.Pids()
	var back func([]int) error
	if err == nil {
		back, err = sockets.GrowUDPBuffers(pids)
	}
	if err != nil {
		d.h.Log.Warn("datagrams that have waited for a workload may be lost", "workload", d.rec.Spec.Name, "error", err)
	}
	if back != nil {
		d.h.Go(func(ctx context.Context) {
			wait.Sleep(ctx, roomFor)
			if pids, err := g.Pids(); err == nil {
				_ = back(pids) // a larger buffer does no harm
			}
		})
	}
}
