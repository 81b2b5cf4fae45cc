package execs

import (
	"context"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/internal/wait"
	"drover/worker/network"
	"drover/worker/tree/cgroup"
)

// closeTimeout is how long a dump waits for a command that is connected to the tree.
const closeTimeout = 5 * time.Second

// Disconnect sees to it that no command has a connection to a unix socket of the workload's tree, which CRIU could not
// dump. It waits for such commands, and then ends them.
func (s *Set) Disconnect(ctx context.Context, name string) error {
	connected := func() []*session {
		return slices.DeleteFunc(s.of(name), func(one *session) bool { return !one.connected() })
	}
	for began := time.Now(); len(connected()) > 0; {
		if time.Since(began) > closeTimeout {
			return endAll(ctx, connected(), errs.New(errs.Conflict,
				"the command was ended: its connection to a unix socket of %s prevented a restore point or a checkpoint", name).
				WithNext("connect over TCP instead, for example to 127.0.0.1"))
		}
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	return nil
}

// connected reports whether the command has the other end of a unix socket of the tree.
func (s *session) connected() bool {
	own := socketsOf(s.groups.command())
	if len(own) == 0 {
		return false
	}
	var all map[uint32]socktab.Unix
	_ = network.Within(proc.Path(s.tree.Pid, "ns/net"), func() (err error) { // after a failure the dump finds out
		all, err = socktab.ListUnix()
		return err
	})
	trees := socketsOf(cgroup.Group(s.tree.Cgroup))
	for inode, socket := range all {
		if trees[uint64(inode)] && own[uint64(socket.Peer)] {
			return true
		}
	}
	return false
}

// socketsOf returns the inodes of the sockets that a cgroup's processes have.
func socketsOf(g cgroup.Group) map[uint64]bool { return proc.Sockets(proc.InCgroup(string(g))...) }
