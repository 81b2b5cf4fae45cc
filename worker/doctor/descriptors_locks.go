package doctor

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"

	"drover/engine"
	"drover/internal/linux/bpf"
	"drover/internal/linux/filelock"
	"drover/internal/linux/kernelstate"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
)

// fileLocks collects the facts about a tree's file locks, leases and eventfd semaphores.
type fileLocks struct {
	tree   *check.Tree
	held   []check.Owner // all locks and leases; What is the path
	shared []check.Owner // exclusive locks that other hosts see too, as on NFS; What is the path
	leases []check.Owner // leases that a move would break; What is the path and the reason
	unread []check.Owner // eventfds that may be semaphores; What is why that is not known
	posix  map[lockedFile]bool
}

// newLocks returns an empty collection for a tree.
func newLocks(tree *check.Tree) *fileLocks {
	return &fileLocks{tree: tree, posix: map[lockedFile]bool{}}
}

// lockedFile is a file on which a process has a POSIX lock.
type lockedFile struct {
	pid  int
	path string
}

// locksIn reports whether a descriptor's fdinfo lists a lock.
func locksIn(info string) bool {
	return strings.HasPrefix(info, "lock:") || strings.Contains(info, "\nlock:")
}

// NoteDescriptor records the locks in a descriptor's fdinfo. It also records an eventfd in semaphore mode, which CRIU
// restores as an ordinary eventfd unless drover repairs it.
func (src *fileLocks) NoteDescriptor(p *check.Process, fd, path, info string) {
	if locksIn(info) {
		src.lock(p, path, info)
	}
	if strings.Contains(info, ": POSIX ") {
		src.posix[lockedFile{p.Pid, path}] = true
	}
	if path != kernelstate.Eventfd {
		return
	}
	number, _ := strconv.Atoi(fd)                                                  // /proc has only numbers there
	switch is, err := kernelstate.IsSemaphore(p.Pid, number, proc.Fields(info)); { // other errors mean that it was closed
	case is:
		src.tree.NeedsInjection(p.Owns("an eventfd semaphore"))
	case errors.Is(err, kernelstate.ErrUnreadable):
		src.unread = append(src.unread, p.Owns(err.Error()))
	}
}

// NoteMapping records a mapped file on which the same process has a POSIX lock. CRIU loses such a lock unless drover
// repairs it. Call it after NoteDescriptor has seen all of the process's descriptors.
func (src *fileLocks) NoteMapping(p *check.Process, path string) {
	if src.posix[lockedFile{p.Pid, path}] {
		src.tree.NeedsInjection(p.Owns("its locks on " + path))
	}
}

// lock notes a descriptor that holds a lock or a lease.
func (src *fileLocks) lock(p *check.Process, path, info string) {
	src.held = append(src.held, p.Owns(path))
	held := filelock.Parse(strings.NewReader(info))
	if v, _ := check.VolumeOf(src.tree.Spec, path); held.Exclusive && locksReachOthers(src.tree.MountsOf(p), proc.Fields(info).Int("mnt_id"), v.Shared) {
		src.shared = append(src.shared, p.Owns(path))
	}
}

// localLocks are the options of NFS and SMB mounts with which a lock stays on its host.
var localLocks = []string{"nolock", "local_lock=all", "nobrl"}

// locksReachOthers reports whether other hosts see a lock on a file of that mount. vouched is true on a :shared volume.
func locksReachOthers(t mounts.Table, mount int, vouched bool) bool {
	for _, m := range t {
		if m.ID == mount {
			local := slices.ContainsFunc(strings.Split(m.VFSOptions, ","), func(o string) bool { return slices.Contains(localLocks, o) })
			return !local && (vouched || slices.Contains(check.Distributed, m.FSType))
		}
	}
	return vouched
}

// FindLeases finds the write leases that a move would break.
func (src *fileLocks) FindLeases() {
	if len(src.held) == 0 {
		return
	}
	pids := src.tree.Pids()
	for _, lease := range filelock.Leases(pids) {
		why := lease.Undumpable(pids)
		if v, ok := check.VolumeOf(src.tree.Spec, lease.Path); why == "" && ok && !v.Shared {
			why = lease.Unreadable()
		}
		if i := slices.IndexFunc(src.tree.Procs, func(p check.Process) bool { return p.Pid == lease.Pid }); why != "" && i >= 0 {
			src.leases = append(src.leases, src.tree.Procs[i].Owns(lease.Path+", because "+why))
		}
	}
}

// CheckUnmovable refuses the locks and leases that the restored tree could not take while the frozen original still
// holds them.
func (src *fileLocks) CheckUnmovable(f *check.Findings) {
	if len(src.shared) > 0 {
		f.Refuse("shared locks", "put the file on a volume that moves with the service, or stop the service and start it on the other host",
			"process %s has locked %s, which other hosts see too: the target cannot take that lock while the source is held",
			src.shared[0], src.shared[0].What)
	}
	if len(src.leases) > 0 {
		f.Refuse("locks", filelock.LeaseFix, "a move would break the write lease of process %s on %s", src.leases[0], src.leases[0].What)
	}
}

// NoteFrozen records the locks and eventfd semaphores of a frozen process. It opens none of its files.
func (src *fileLocks) NoteFrozen(p *check.Process) {
	p.ParseStatus(proc.StatusHead(p.Pid))
	fds := bpf.NamesNotConnections(p.Pid)
	locked := len(src.posix)
	for _, fd := range fds {
		path, _ := os.Readlink(proc.Path(p.Pid, "fd/"+fd))
		if strings.HasPrefix(path, "/") || path == kernelstate.Eventfd {
			src.NoteDescriptor(p, fd, path, check.FDInfo(p.Pid, fd))
		}
	}
	if len(src.posix) > locked && !src.tree.CanInject {
		_ = proc.EachMapping(p.Pid, func(m proc.Mapping) { src.NoteMapping(p, m.Path) }) // it fails if the process has ended
	}
}

// MayReachOtherHosts reports whether other hosts could see a lock of the tree.
func (src *fileLocks) MayReachOtherHosts() bool {
	return slices.ContainsFunc(src.tree.Spec.Volumes, func(v workload.Volume) bool { return v.Shared }) ||
		slices.ContainsFunc(src.tree.MountsOf(&src.tree.Procs[0]), func(m *mountinfo.Info) bool { return slices.Contains(check.Distributed, m.FSType) })
}

// Check refuses the locks that cannot move, and sets CRIU's --file-locks if the tree holds any lock.
func (src *fileLocks) Check(f *check.Findings, o *engine.Options) {
	src.CheckUnmovable(f)
	if len(src.unread) > 0 {
		f.Undecided("descriptors", "eventfd:"+src.unread[0].Comm, "boot Linux 6.5 or later on this host, or use --mode cold",
			"an eventfd of %s becomes a counter if it has EFD_SEMAPHORE: Linux shows that flag since 6.5, and %s", check.Who(src.unread), src.unread[0].What)
	}
	if len(src.held) > 0 {
		o.FileLocks = true
		f.Flag("locks", "--file-locks", "file locks are held by %s", check.Who(src.held))
	}
}
