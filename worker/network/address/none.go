package address

import (
	"context"
	"io/fs"
	"net/netip"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/worker/network"
)

// none is the address of a workload that uses its host's network as it is.
type none struct{}

func (none) Addr() netip.Addr                       { return netip.Addr{} }
func (none) NetNS() string                          { return "" }
func (none) Connected() bool                        { return true }
func (none) Holder(context.Context) (string, error) { return "", nil }
func (none) Attach(context.Context, bool) error     { return nil }
func (none) Detach(context.Context) error           { return nil }
func (none) Fence(context.Context) error            { return nil }
func (none) Withdraw(context.Context) error         { return nil }
func (none) Publish(context.Context) error          { return nil }
func (none) Senders(cgroup string) []network.Sender { return groupsIn(cgroup) }

func (none) Timed(cgroup string) (network.TimedFence, error) {
	return network.TimedFence{Cgroup: cgroup}, nil
}

// groupsIn returns a cgroup and those below it as senders.
func groupsIn(cgroup string) (all []network.Sender) {
	_ = filepath.WalkDir(cgroup, func(path string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && d.IsDir() && unix.Stat(path, &st) == nil {
			all = append(all, network.Sender{Cgroup: st.Ino})
		}
		return nil // a group that is gone sends nothing
	})
	return all
}
