package treestate

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/image"
	"drover/internal/model/workload"
	"drover/worker/internal/files"
	"drover/worker/internal/hooks"
	"drover/worker/internal/network"
	"drover/worker/internal/network/sockets"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// restoreConnections returns the hook that lets restored TCP connections continue at full speed, and makes them known to
// the host's connection tracker. Most connections work without either, so failures are only logged.
func restoreConnections(h *resources.Host, spec workload.Spec) hooks.Restore {
	const slow = "restored connections may be slow"
	warn := func(consequence string, err error) {
		if err != nil {
			h.Log.Warn(consequence, "workload", spec.Name, "error", err)
		}
	}
	var connections []image.Connection
	return hooks.Restore{
		Name: hooks.Connections,
		ImagesReady: func(req engine.RestoreRequest) (err error) {
			if req.Options.ClosedTCP {
				return nil
			}
			if connections, err = image.Connections(files.Through(req.Images)); err == nil {
				netns := inheritedNetNS(req.Inherit)
				if err = network.Prime(netns, connections); netns == "" {
					warn("a stateful firewall may drop the packets of restored connections", network.Track(connections))
				}
			}
			warn(slow, err)
			return nil
		},
		After: func(req engine.RestoreRequest, _ engine.Hold) error {
			if len(connections) == 0 {
				return nil
			}
			pids, err := cgroup.Group(req.Cgroup).Pids()
			if err == nil {
				err = sockets.FixSegments(pids)
			}
			warn(slow, err)
			return nil
		},
	}
}

// inheritedNetNS returns a path to the network namespace among the files that a restore inherits, or "". A container's
// namespace is added by hooks.Container, so do not call it in the phase Before.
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
