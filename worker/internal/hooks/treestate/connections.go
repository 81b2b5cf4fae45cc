package treestate

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/worker/internal/files"
	"drover/worker/internal/network"
	"drover/worker/internal/network/sockets"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// connector is an engine whose restored connections go on at full speed, and pass the host's firewall. Most work
// without that, so its failures are only logged.
type connector struct {
	engine.Engine
	h   *resources.Host
	rec records.Record
}

// Restore implements engine.Engine.
func (c connector) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	if req.Options.ClosedTCP {
		return c.Engine.Restore(ctx, req)
	}
	var connections []image.Connection
	warn := func(err error) {
		if err != nil {
			c.h.Log.Warn("restored connections may be slow", "workload", c.rec.Spec.Name, "error", err)
		}
	}
	OnceReady(&req, func() (err error) {
		if connections, err = image.Connections(files.Through(req.Images)); err == nil {
			netns := inheritedNetNS(req.Inherit)
			if err = network.Prime(netns, connections); netns == "" {
				c.track(connections)
			}
		}
		warn(err)
		return nil
	})
	hold, err := c.Engine.Restore(ctx, req)
	if err == nil && len(connections) > 0 {
		pids, err := cgroup.Group(req.Cgroup).Pids()
		if err == nil {
			err = sockets.FixSegments(pids)
		}
		warn(err)
	}
	return hold, err
}

func (c connector) track(connections []image.Connection) {
	if err := network.Track(connections); err != nil {
		c.h.Log.Warn("a stateful firewall may drop the packets of restored connections", "workload", c.rec.Spec.Name, "error", err)
	}
}

// inheritedNetNS returns a path to the network namespace among the files that a restore inherits, or "". A container's
// is among them only once the restore has begun.
func inheritedNetNS(files map[string]*os.File) string {
	for _, f := range files {
		raw, err := f.SyscallConn()
		if err != nil {
			continue
		}
		path := ""
		_ = raw.Control(func(fd uintptr) { // a closed file is no namespace
			if kind, err := unix.IoctlRetInt(int(fd), unix.NS_GET_NSTYPE); err == nil && kind == unix.CLONE_NEWNET {
				path = fmt.Sprintf("/proc/self/fd/%d", fd)
			}
		})
		if path != "" {
			return path
		}
	}
	return ""
}
