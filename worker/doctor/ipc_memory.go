package doctor

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/shm"
	"drover/worker/files"
)

// hostMemory is the shared memory that a tree keeps in its host's IPC namespace or in the host's directories, such as
// /dev/shm.
type hostMemory struct {
	segments []sysv.Held
	files    []shm.File
	others   []string // the host's semaphore sets and message queues that the tree seems to use
	users    bool     // the tree has a user namespace of its own
	filtered bool     // the tree has a seccomp filter that cannot be worked around on this architecture
}

// HasFile reports whether a file, under any name, is one of the shared-memory files that move with the tree.
func (src *ipcSource) HasFile(st unix.Stat_t) bool {
	return slices.ContainsFunc(src.memory.files, func(f shm.File) bool { return f.ID == shm.ID{Device: st.Dev, Inode: st.Ino} })
}

// InspectHostMemory finds the tree's System V segments and shared-memory files among the host's. Call it before
// HasFile.
func (src *ipcSource) InspectHostMemory(root int) (err error) {
	if src.tree.Spec.Traits().OwnSharedMemory {
		return nil
	}
	m, pids := &src.memory, src.tree.Pids()
	if m.files = shm.FilesOf(src.tree.Spec, root, pids); src.tree.Inv.OwnIPCNS {
		return nil
	}
	if m.segments, err = sysv.OfTree(pids, nil); err != nil {
		return err
	}
	m.users = proc.Namespace(root, "user") != proc.Namespace(proc.ThisThread, "user")
	m.filtered = !inject.Supported && slices.ContainsFunc(pids, func(pid int) bool { return proc.StatusHead(pid).Int("Seccomp") != 0 })
	m.others, err = sysv.Others(pids, m.segments)
	return err
}

// ipcDecision begins the decisions about message queues, semaphores and segments. They name no ID, because a
// restart changes those.
const ipcDecision = "ipc:"

const ownIPC = "start it with `drover run NAME -- COMMAND`, which gives it its own IPC namespace, or under `unshare --ipc`"

// CheckHostMemory adds the segments and files that InspectHostMemory has found to the dump's options, and refuses those
// that cannot move.
func (src *ipcSource) CheckHostMemory(f *check.Findings, o *engine.Options) {
	m := src.memory
	var names []string
	for _, h := range m.segments {
		segment := engine.Segment{ID: h.ID, Key: h.Key}
		if h.Guard != nil { // the restore chooses a new key
			segment.Key = 0
		}
		o.Segments, names = append(o.Segments, segment), append(names, fmt.Sprint("System V segment ", h.ID))
	}
	for _, file := range m.files {
		o.HostFiles, names = append(o.HostFiles, engine.HostFile{Path: file.Path, Bytes: file.Bytes}), append(names, file.Path)
	}
	if len(names) > 0 {
		f.OK("shm", "shared memory among the host's moves with it: %s", check.Some(names))
	}
	const has = "it has System V memory among the host's, and "
	switch i := slices.IndexFunc(m.segments, func(h sysv.Held) bool { return h.Huge }); {
	case len(m.segments) == 0 && len(m.others) > 0:
		f.Undecided("shm", ipcDecision+"host-objects", ownIPC, "it seems to use the host's %s, which would stay behind", check.Some(m.others))
	case len(m.segments) == 0 && len(src.shm) > 0 && !src.tree.Inv.OwnIPCNS:
		f.Refuse("shm", ownIPC, "process %s has System V shared memory and shares the host's IPC namespace", src.shm[0])
	case len(m.segments) == 0:
	case len(m.others) > 0:
		f.Refuse("shm", ownIPC, has+"seems to use %s, which would stay behind", check.Some(m.others))
	case i >= 0:
		f.Refuse("shm", ownIPC, has+"segment %d has huge pages", m.segments[i].ID)
	case m.users:
		f.Refuse("shm", "start it without a user namespace: PrivateUsers=no in a unit", has+"a user namespace of its own")
	case m.filtered:
		f.Refuse("shm", ownIPC, has+"a seccomp filter: that needs x86-64 or arm64")
	}
	if src.tree.Inv.OwnIPCNS && !src.tree.Inv.Spec.Traits().OwnSharedMemory && len(src.shm) > 0 && src.shm[0].Comm == "postgres" {
		f.Warn("shm", "start it only through its unit, or restart it without `unshare --ipc`",
			"PostgreSQL has an IPC namespace of its own: a server that is started by hand does not notice its leftover backends")
	}
}

// CheckSharers refuses a tree that shares memory with a process outside it. After a move, the two would work on
// separate copies.
func (src *ipcSource) CheckSharers(w workload.Status) error {
	m, f := src.memory, &src.tree.Findings
	const fix = "end that process, or adopt the common parent of both"
	foreign := func(pid int) bool { return !src.tree.Members[pid] && check.Outside(w)(pid) }
	if slices.ContainsFunc(m.segments, sysv.Held.Shared) {
		for _, group := range check.ByWhat(attachedTo(m.segments, foreign)) {
			f.Refuse("shm", fix, "its %s is also attached by %s, which would stay behind", group[0].What, check.Who(group))
		}
	}
	written := slices.DeleteFunc(slices.Clone(m.files), func(file shm.File) bool { return shm.IsCounters(file.Path) })
	users, err := shm.Users(written, foreign)
	for _, file := range written {
		if pid := users[file.ID]; pid != 0 {
			f.Refuse("shm", fix, "its %s is also used by process %s, which would stay behind", file.Path, check.Owner{Pid: pid, Comm: check.CommOf(pid), What: ""})
		}
	}
	return errors.Join(err, src.closedMemory())
}

// closedMemory refuses to leave files in the host's /dev/shm that may be the tree's.
func (src *ipcSource) closedMemory() error {
	if src.tree.Spec.Traits().OwnSharedMemory {
		return nil
	}
	closed, err := shm.Closed(src.tree.Spec, src.tree.Pids(), src.memory.files)
	var paths []string
	for _, file := range closed {
		paths = append(paths, file.Path)
	}
	src.tree.Findings.UndecidedEach(src.tree.Spec, "shm", check.Stays, paths, "to take it along, "+src.tree.Spec.AgainWith(paths),
		"its user has a file that no process has open, which would stay behind: %s")
	return err
}

// attachedTo lists the selected processes that have one of the segments.
func attachedTo(segments []sysv.Held, which func(pid int) bool) (all []check.Owner) {
	pids, _ := proc.All() // the dump checks again
	for _, pid := range pids {
		if proc.Namespace(pid, "ipc") != proc.Namespace(proc.ThisThread, "ipc") || !which(pid) {
			continue
		}
		_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { // it may have ended
			if id, is := sysv.IDOf(m); is && slices.ContainsFunc(segments, func(h sysv.Held) bool { return h.ID == id }) {
				all = append(all, check.Owner{Pid: pid, Comm: check.CommOf(pid), What: fmt.Sprint("System V segment ", id)})
			}
		})
	}
	return all
}

// checkTarget checks that the ids and paths of a tree's shared memory are free on this host, and that /dev/shm has
// enough space.
func checkTarget(f *check.Findings, inv workerapi.Inventory, runDir string) {
	left, _ := shm.LeftBy(runDir, inv.Workload)                    // after an error, nothing counts as a leftover that may be replaced
	if why, _ := left.Displaces(inv.Options.Segments); why != "" { // the move reports an error
		f.Warn("shm", "choose another target, or restart it after the move; `ipcs -mp` shows whose that segment is", "%s", why)
	}
	var need int64
	for _, file := range inv.Options.HostFiles {
		dir, counters := path.Dir(file.Path), shm.IsCounters(file.Path)
		var st unix.Stat_t
		isUser := func(p workerapi.Process) bool { return p.UID == int(st.Uid) }
		if _, err := os.Lstat(file.Path); err == nil && !left.Has(file.Path) && (!counters || shm.InUse(file.Path)) {
			f.Refuse("shm", shm.Aside(file.Path), "the service has %s, and so has this host", file.Path)
		} else if counters && unix.Lstat(dir, &st) == nil && (st.Mode&unix.S_IFMT != unix.S_IFDIR || !slices.ContainsFunc(inv.Processes, isUser)) {
			f.Refuse("shm", shm.Aside(dir), "%s is not a directory of the service's user here", dir)
		}
		if !counters {
			need += file.Bytes
		}
	}
	var fs unix.Statfs_t
	if need > 0 && unix.Statfs(shm.Dir, &fs) == nil && fs.Blocks > 0 && need > int64(fs.Bavail)*fs.Bsize {
		f.Refuse("shm", "free some there, or choose another target", "its files need %s in %s, and %s are free",
			files.Megabytes(need), shm.Dir, files.Megabytes(int64(fs.Bavail)*fs.Bsize))
	}
}
