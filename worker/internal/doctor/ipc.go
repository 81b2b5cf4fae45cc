package doctor

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/mqueue"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

var (
	awaitsNotice = &hindrance{"message queues", "has called mq_notify, which cannot be restored, on ",
		"try again when it has been notified, or move it with --mode cold"}
	holdsUndo = &hindrance{"semaphores", "seems to hold a lock with SEM_UNDO, which cannot be restored, in ",
		"try again when it has released the lock, or move it with --mode cold"}
)

// ipcState is what a tree has of message queues and semaphores.
type ipcState struct {
	queues     []string // the names of the POSIX message queues in its own namespace
	hostQueues []owner  // those of another namespace that it has open; what: the name
	closed     []string // those of its host that one of its users owns
	undo       []owner  // that may have used SEM_UNDO
	creators   bool     // a semaphore set or System V message queue needs its creator
	segments   []string // that need their creators
}

// openQueue is a descriptor of a POSIX message queue.
type openQueue struct {
	owner // what: the queue's name
	link  string
}

// lookAtIPC finds the tree's ipcState, after its descriptors.
func (l *inspection) lookAtIPC(root int) error {
	if l.seen.kernelThread {
		return nil
	}
	if !l.inv.OwnIPCNS {
		return l.lookAtHostQueues(root)
	}
	return errors.Join(l.lookAtQueues(root), sysv.In(root, func() error { return l.lookAtSystemV(root) }))
}

func (l *inspection) lookAtQueues(root int) error {
	ns, err := mqueue.Of(root)
	if err != nil {
		return err
	}
	defer ns.Close()
	s := &l.seen.ipc
	paths, err := ns.Paths()
	for _, path := range paths {
		s.queues = append(s.queues, "/"+filepath.Base(path))
	}
	for _, q := range l.openQueues {
		if _, err := os.Stat(q.link); err != nil {
			continue // closed meanwhile
		}
		if !ns.Has(q.link) {
			s.hostQueues = append(s.hostQueues, q.owner)
			continue
		}
		if name := "/" + filepath.Base(q.what); !slices.Contains(s.queues, name) {
			s.queues = append(s.queues, name)
		}
		l.needsInjection(owner{q.pid, q.comm, "its descriptor of the POSIX message queue " + q.what})
		if mqueue.Notifies(q.link) {
			l.suspect(awaitsNotice, q.owner, recurs(func() bool { return mqueue.Notifies(q.link) }))
		}
	}
	return err
}

// lookAtHostQueues finds the queues that a tree in its host's IPC namespace uses, or may use.
func (l *inspection) lookAtHostQueues(root int) error {
	s := &l.seen.ipc
	for _, q := range l.openQueues {
		s.hostQueues = append(s.hostQueues, q.owner)
	}
	ns, err := mqueue.Of(root)
	if err != nil {
		return err
	}
	defer ns.Close()
	paths, err := ns.Paths()
	for _, path := range paths {
		var st unix.Stat_t
		if unix.Stat(path, &st) == nil && slices.ContainsFunc(l.inv.Processes, func(p workerapi.Process) bool { return p.UID == int(st.Uid) }) {
			s.closed = append(s.closed, "/"+filepath.Base(path))
		}
	}
	return err
}

// initName is that of drover's own first process of a tree. It has its launcher's list for SEM_UNDO, and uses no semaphore.
const initName = "drover-init"

// undoLooks is how often the doctor looks for a lock that may be free for a moment.
const undoLooks = 4

// lookAtSystemV looks at the objects of the calling thread's IPC namespace, which is the tree's.
func (l *inspection) lookAtSystemV(root int) error {
	s := &l.seen.ipc
	objects, err := sysv.Objects(sysv.Semaphores, sysv.Messages, sysv.Memory)
	for _, o := range objects {
		switch {
		case !o.NeedsCreator():
		case o.Kind == sysv.Memory:
			s.segments = append(s.segments, o.String())
		default:
			s.creators = true
		}
	}
	u, failed := sysv.UndoOf(l.pids())
	for look := 1; look < undoLooks && u.Holder == 0 && len(u.Certain) > 0 && failed == nil; look++ {
		wait.For(firstRest)
		u, failed = sysv.UndoOf(l.pids())
	}
	for _, p := range l.procs {
		if slices.Contains(u.Users, p.pid) && (p.pid != root || p.comm != initName) {
			s.undo = append(s.undo, p.has(""))
		}
		if p.pid == u.Holder {
			l.suspect(holdsUndo, p.has(u.Held.String()), recurs(func() bool { return undoOf(root, l.now()).Holder != 0 }))
		}
	}
	return errors.Join(err, failed)
}

// undoOf looks at the processes of a tree with an IPC namespace of its own. It finds nothing if the tree is gone.
func undoOf(root int, procs []process) (u sysv.Undo) {
	var pids []int
	for _, p := range procs {
		pids = append(pids, p.pid)
	}
	_ = sysv.In(root, func() (err error) { u, err = sysv.UndoOf(pids); return err })
	return u
}

// frozenSemaphores objects to a frozen tree that holds a lock with SEM_UNDO. Its copy would keep the lock if it ended
// with it, and take the lock again at its end if it had released it.
func (l *inspection) frozenSemaphores(f *findings) {
	root := l.procs[0].pid
	if proc.Namespace(root, "ipc") == proc.Namespace(proc.ThisThread, "ipc") {
		return
	}
	u := undoOf(root, l.procs)
	if i := slices.IndexFunc(l.procs, func(p process) bool { return p.pid == u.Holder }); i >= 0 {
		_ = l.procs[i].complete() // only for its pid in the message
		f.no(holdsUndo.check, holdsUndo.fix, "process %s %s%s", l.procs[i].has(""), holdsUndo.detail, u.Held)
	}
}

func judgeIPC(f *findings, o *engine.Options, s ipcState) {
	o.IPCState = len(s.queues) > 0 || s.creators
	if len(s.queues) > 0 {
		f.ok("message queues", "POSIX message queues move with it: %s", some(s.queues))
	}
	switch {
	case len(s.hostQueues) > 0:
		f.no("message queues", ownIPC, "process %s has the POSIX message queue %s open, which is its host's and would stay behind", s.hostQueues[0], s.hostQueues[0].what)
	case len(s.closed) > 0:
		f.warn("message queues", "if it needs them, "+ownIPC, "its user has POSIX message queues among the host's, which would stay behind: %s", some(s.closed))
	}
	if len(s.undo) > 0 {
		f.warn("semaphores", "if it relies on SEM_UNDO, move it with --mode cold",
			"it has System V semaphores, and what the kernel has to undo for SEM_UNDO would be lost; that may concern %s", who(s.undo))
	}
	if len(s.segments) > 0 {
		f.warn("shm", "if it needs a creator's rights, move it with --mode cold",
			"root would become the creator of what now has another creator than owner: %s", some(s.segments))
	}
}
