package doctor

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/track/inject"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/hostmemory"
	"drover/worker/internal/files"
	"drover/worker/internal/files/shmfiles"
)

// hostMemory is the shared memory that a tree has among its host's.
type hostMemory struct {
	segments []sysv.Held
	files    []shmfiles.File
	others   []string // semaphore sets and message queues that it seems to use
	users    bool     // it has a user namespace of its own
	filtered bool     // it has a seccomp filter that CRIU cannot work around here
}

// has reports whether a file is among its files, by any name.
func (m hostMemory) has(st unix.Stat_t) bool {
	return slices.ContainsFunc(m.files, func(f shmfiles.File) bool { return f.ID == shmfiles.ID{Device: st.Dev, Inode: st.Ino} })
}

// lookAtHostMemory finds that of an adopted tree.
func (l *inspection) lookAtHostMemory(root int) (err error) {
	if l.spec.Traits().OwnSharedMemory {
		return nil
	}
	m, pids := &l.seen.memory, l.pids()
	if m.files = hostmemory.FilesOf(l.spec, root, pids); l.inv.OwnIPCNS {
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

const ownIPC = "start it with `drover run NAME -- COMMAND`, which gives it its own IPC namespace, or under `unshare --ipc`"

// judgeHostMemory adds that memory to the options, and reports what keeps it here.
func judgeHostMemory(f *findings, o *engine.Options, inv workerapi.Inventory, s seen) {
	m := s.memory
	var names []string
	for _, h := range m.segments {
		segment := engine.Segment{ID: h.ID, Key: h.Key}
		if h.Guard != nil { // it gets another
			segment.Key = 0
		}
		o.Segments, names = append(o.Segments, segment), append(names, fmt.Sprint("System V segment ", h.ID))
	}
	for _, file := range m.files {
		o.HostFiles, names = append(o.HostFiles, engine.HostFile{Path: file.Path, Bytes: file.Bytes}), append(names, file.Path)
	}
	if len(names) > 0 {
		f.ok("shm", "shared memory among the host's moves with it: %s", some(names))
	}
	const has = "it has System V memory among the host's, and "
	switch i := slices.IndexFunc(m.segments, func(h sysv.Held) bool { return h.Huge }); {
	case len(m.segments) == 0 && len(m.others) > 0:
		f.warn("shm", ownIPC, "it seems to use the host's %s, which would stay behind", some(m.others))
	case len(m.segments) == 0 && len(s.shm) > 0 && !inv.OwnIPCNS:
		f.no("shm", ownIPC, "process %s has System V shared memory and shares the host's IPC namespace", s.shm[0])
	case len(m.segments) == 0:
	case len(m.others) > 0:
		f.no("shm", ownIPC, has+"seems to use %s, which would stay behind", some(m.others))
	case i >= 0:
		f.no("shm", ownIPC, has+"segment %d has huge pages", m.segments[i].ID)
	case m.users:
		f.no("shm", "start it without a user namespace: PrivateUsers=no in a unit", has+"a user namespace of its own")
	case m.filtered:
		f.no("shm", ownIPC, has+"a seccomp filter: that needs x86-64")
	}
	if inv.OwnIPCNS && !inv.Spec.Traits().OwnSharedMemory && len(s.shm) > 0 && s.shm[0].comm == "postgres" {
		f.warn("shm", "start it only through its unit, or restart it without `unshare --ipc`",
			"PostgreSQL has an IPC namespace of its own: a server that is started by hand does not notice its leftover backends")
	}
}

// sharers refuses a tree that shares its memory with another program, which would go on with a copy.
func (l *inspection) sharers(w workload.Status) error {
	m, f := l.seen.memory, &findings{host: l.inv.Host, list: l.inv.Findings}
	const fix = "end that process, or adopt the common parent of both"
	stranger := func(pid int) bool { return !l.in[pid] && outside(w)(pid) }
	if slices.ContainsFunc(m.segments, sysv.Held.Shared) {
		for _, group := range byWhat(attachedTo(m.segments, stranger)) {
			f.no("shm", fix, "its %s is also attached by %s, which would stay behind", group[0].what, who(group))
		}
	}
	written := slices.DeleteFunc(slices.Clone(m.files), func(file shmfiles.File) bool { return shmfiles.IsCounters(file.Path) })
	users, err := shmfiles.Users(written, stranger)
	for _, file := range written {
		if pid := users[file.ID]; pid != 0 {
			f.no("shm", fix, "its %s is also used by process %s, which would stay behind", file.Path, owner{pid, commOf(pid), ""})
		}
	}
	l.inv.Findings = f.list
	return errors.Join(err, l.closedMemory())
}

// closedMemory warns of files in the host's /dev/shm that may be the tree's, and would stay.
func (l *inspection) closedMemory() error {
	if l.spec.Traits().OwnSharedMemory {
		return nil
	}
	closed, err := shmfiles.Closed(l.spec, l.pids(), l.seen.memory.files)
	var paths []string
	for _, file := range closed {
		paths = append(paths, file.Path)
	}
	if len(paths) > 0 {
		f := &findings{host: l.inv.Host, list: l.inv.Findings}
		f.warn("shm", "if it needs them, "+l.spec.AgainWith(paths), "its user has files that no process has open, which would stay behind: %s", some(paths))
		l.inv.Findings = f.list
	}
	return err
}

// attachedTo lists the selected processes that have one of the segments.
func attachedTo(segments []sysv.Held, which func(pid int) bool) (all []owner) {
	pids, _ := proc.All() // the dump checks again
	for _, pid := range pids {
		if proc.Namespace(pid, "ipc") != proc.Namespace(proc.ThisThread, "ipc") || !which(pid) {
			continue
		}
		_ = proc.EachSharedMapping(pid, func(m proc.Mapping) { // it may have ended
			if id, is := sysv.IDOf(m); is && slices.ContainsFunc(segments, func(h sysv.Held) bool { return h.ID == id }) {
				all = append(all, owner{pid, commOf(pid), fmt.Sprint("System V segment ", id)})
			}
		})
	}
	return all
}

// judgeRoomForMemory checks whether this host has the names and the room for a tree's shared memory.
func judgeRoomForMemory(inv workerapi.Inventory, host, runDir string) []workerapi.Finding {
	f := &findings{host: host}
	left, _ := hostmemory.LeftBy(runDir, inv.Workload)             // then nothing gives way
	if why, _ := left.Displaces(inv.Options.Segments); why != "" { // the move reports an error
		f.warn("shm", "choose another target, or restart it after the move; `ipcs -mp` shows whose that segment is", "%s", why)
	}
	var need int64
	for _, file := range inv.Options.HostFiles {
		dir, counters := path.Dir(file.Path), shmfiles.IsCounters(file.Path)
		var st unix.Stat_t
		isUser := func(p workerapi.Process) bool { return p.UID == int(st.Uid) }
		if _, err := os.Lstat(file.Path); err == nil && !left.Has(file.Path) && (!counters || shmfiles.InUse(file.Path)) {
			f.no("shm", shmfiles.Aside(file.Path), "the tree has %s, and so has this host", file.Path)
		} else if counters && unix.Lstat(dir, &st) == nil && (st.Mode&unix.S_IFMT != unix.S_IFDIR || !slices.ContainsFunc(inv.Processes, isUser)) {
			f.no("shm", shmfiles.Aside(dir), "%s is not a directory of the tree's user here", dir)
		}
		if !counters {
			need += file.Bytes
		}
	}
	var fs unix.Statfs_t
	if need > 0 && unix.Statfs(shmfiles.Memory, &fs) == nil && fs.Blocks > 0 && need > int64(fs.Bavail)*fs.Bsize {
		f.no("shm", "free some there, or choose another target", "its files need %s in %s, and %s are free",
			files.Megabytes(need), shmfiles.Memory, files.Megabytes(int64(fs.Bavail)*fs.Bsize))
	}
	return f.list
}
