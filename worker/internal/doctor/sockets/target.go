package sockets

import (
	"slices"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/tree/cgroup"
)

// Target holds what a target host has at the paths of a tree's unix sockets.
type Target struct {
	TakenPaths []string // the tree's socket paths at which another program listens here

	logSockets map[string]bool // whether each journal socket that the tree uses exists here
}

// InspectTarget examines the inventory's socket paths on this host. here lists this host's workloads.
func InspectTarget(inv workerapi.Inventory, here []workload.Status) Target {
	dst := Target{logSockets: map[string]bool{}}
	dst.inspectUnixSockets(inv, here)
	for _, o := range inv.Options.Outlets {
		dst.logSockets[o.Path] = isSocket(o.Path)
	}
	return dst
}

// CheckPaths refuses a target on which another program listens at one of the tree's socket paths.
func (dst *Target) CheckPaths(f *base.Findings) {
	for _, s := range dst.TakenPaths {
		f.Refuse("sockets", "end that program, or start the service with a directory of its own there: `drover run NAME --run own -- COMMAND`, or a volume",
			"another program here listens at %s, as the service does", s)
	}
}

// inspectUnixSockets finds local programs that listen at the tree's socket paths, which a restore would take from them.
// It ignores the leftover copies that the move replaces.
func (dst *Target) inspectUnixSockets(inv workerapi.Inventory, here []workload.Status) {
	if len(inv.Sockets) == 0 || !inv.Spec.SeesMounts() {
		return
	}
	bound, err := socktab.BoundUnix(proc.ThisThread)
	if err != nil {
		return
	}
	var left map[string]bool // the sockets of those copies
	for _, s := range bound {
		if !slices.Contains(inv.Sockets, s.Name) || slices.Contains(dst.TakenPaths, s.Name) {
			continue
		}
		if left == nil {
			left = replacedSockets(inv, here)
		}
		if s.Listening && !left[base.SocketName(s.Inode)] {
			dst.TakenPaths = append(dst.TakenPaths, s.Name)
		}
	}
}

// replacedSockets lists the sockets of the leftover copies that a move replaces.
func replacedSockets(inv workerapi.Inventory, here []workload.Status) map[string]bool {
	all := map[string]bool{}
	for _, w := range here {
		if !inv.Replaces(w) || w.Cgroup == "" {
			continue
		}
		pids, _ := cgroup.Group(w.Cgroup).Pids()
		for d := range proc.Descriptors(pids...) {
			if object := d.Object(); object != "" {
				all[object] = true
			}
		}
	}
	return all
}
