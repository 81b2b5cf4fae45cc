package doctor

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/filelock"
	"drover/internal/linux/proc"
	"drover/worker/internal/host/mounts"
)

// lock notes a descriptor that holds a lock or a lease.
func (l *inspection) lock(p *process, path, info string) {
	l.seen.locks = append(l.seen.locks, p.has(path))
	held := filelock.Parse(strings.NewReader(info))
	if v, _ := volumeOf(l.spec, path); held.Exclusive && locksReachOthers(l.tableOf(p), proc.Fields(info).Int("mnt_id"), v.Shared) {
		l.seen.sharedLocks = append(l.seen.sharedLocks, p.has(path))
	}
}

// localLocks are the options of NFS and SMB mounts with which a lock stays on its host.
var localLocks = []string{"nolock", "local_lock=all", "nobrl"}

// locksReachOthers reports whether other hosts see a lock on a file of that mount. vouched is true on a :shared volume.
func locksReachOthers(t mounts.Table, mount int, vouched bool) bool {
	for _, m := range t {
		if m.ID == mount {
			local := slices.ContainsFunc(strings.Split(m.VFSOptions, ","), func(o string) bool { return slices.Contains(localLocks, o) })
			return !local && (vouched || slices.Contains(distributed, m.FSType))
		}
	}
	return vouched
}

// tableOf returns the mounts of a process's namespace, nil if it has ended.
func (l *inspection) tableOf(p *process) mounts.Table {
	ns := proc.Namespace(p.pid, "mnt")
	if l.tables[ns] == nil {
		l.tables[ns], _ = mounts.Of(strconv.Itoa(p.pid))
	}
	return l.tables[ns]
}

// pids returns the tree's processes, as this host sees them. The root comes first.
func (l *inspection) pids() []int {
	pids := slices.Sorted(maps.Keys(l.in))
	if i := slices.IndexFunc(pids, func(pid int) bool { return len(l.procs) > 0 && pid == l.procs[0].pid }); i > 0 {
		pids[0], pids[i] = pids[i], pids[0]
	}
	return pids
}

// lookAtLeases finds the write leases that a move would break.
func (l *inspection) lookAtLeases() {
	if len(l.seen.locks) == 0 {
		return
	}
	pids := l.pids()
	for _, lease := range filelock.Leases(pids) {
		why := lease.Undumpable(pids)
		if v, ok := volumeOf(l.spec, lease.Path); why == "" && ok && !v.Shared {
			why = lease.Unreadable()
		}
		if i := slices.IndexFunc(l.procs, func(p process) bool { return p.pid == lease.Pid }); why != "" && i >= 0 {
			l.seen.leases = append(l.seen.leases, l.procs[i].has(lease.Path+", because "+why))
		}
	}
}

// judgeLocks refuses the locks and leases that cannot be taken on a target while the source is held.
func judgeLocks(f *findings, s seen) {
	if len(s.sharedLocks) > 0 {
		f.no("shared locks", "put the file on a volume that moves with the tree, or stop the workload and start it on the other host",
			"process %s has locked %s, which other hosts see too: the target cannot take that lock while the source is held",
			s.sharedLocks[0], s.sharedLocks[0].what)
	}
	if len(s.leases) > 0 {
		f.no("locks", filelock.LeaseFix, "a move would break the write lease of process %s on %s", s.leases[0], s.leases[0].what)
	}
}
