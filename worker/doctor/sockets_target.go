package doctor

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
	"drover/worker/tree/cgroup"
)

// socketsTarget holds what a target host has at the paths of a tree's unix sockets.
type socketsTarget struct {
	TakenPaths []string // the tree's socket paths at which another program listens here

	logSockets map[string]bool // whether each journal socket that the tree uses exists here
}

// inspectSocketsTarget examines the inventory's socket paths on this host. here lists this host's workloads.
func inspectSocketsTarget(inv workerapi.Inventory, here []workload.Status) socketsTarget {
	dst := socketsTarget{logSockets: map[string]bool{}}
	dst.inspectUnixSockets(inv, here)
	for _, o := range inv.Options.Outlets {
		dst.logSockets[o.Path] = isSocket(o.Path)
	}
	return dst
}

// CheckPaths refuses a target on which another program listens at one of the tree's socket paths.
func (dst *socketsTarget) CheckPaths(f *check.Findings) {
	for _, s := range dst.TakenPaths {
		f.Refuse("sockets", "end that program, or give the service another path; a service that drover has started gets directories of its own with `--run own`, or a volume",
			"another program here listens at %s, as the service does", s)
	}
}

// inspectUnixSockets finds local programs that listen at the tree's socket paths, which a restore would take from them.
// It ignores those that the move replaces.
func (dst *socketsTarget) inspectUnixSockets(inv workerapi.Inventory, here []workload.Status) {
	if inv.Spec.SeesHostsPaths() {
		replaced := sync.OnceValue(func() map[string]bool { return replacedSockets(inv, here) })
		dst.TakenPaths = socktab.TakenPaths(inv.Sockets, func(inode uint32) bool { return replaced()[check.SocketName(inode)] })
	}
}

// replacedSockets lists the sockets of the leftover copies that a move replaces. For a unit it adds those of this host's unit of
// that name, and of systemd's socket units, which have checks of their own.
func replacedSockets(inv workerapi.Inventory, here []workload.Status) map[string]bool {
	var pids []int
	for _, w := range here {
		if inv.Replaces(w) && w.Cgroup != "" {
			own, _ := cgroup.Group(w.Cgroup).Pids()
			pids = append(pids, own...)
		}
	}
	if inv.Unit != "" {
		everyone, _ := proc.All() // without the list, their sockets count as taken
		pids = append(pids, slices.DeleteFunc(everyone, func(pid int) bool { return pid != 1 && !isInUnit(pid, inv.Unit) })...)
	}
	all := map[string]bool{}
	for d := range proc.Descriptors(pids...) {
		if object := d.Object(); object != "" {
			all[object] = true
		}
	}
	return all
}

func isInUnit(pid int, unit string) bool {
	group, _ := proc.Cgroup(strconv.Itoa(pid)) // it may have ended
	return strings.Contains(group+"/", "/"+supervisor.Systemd(unit).Name+"/")
}
