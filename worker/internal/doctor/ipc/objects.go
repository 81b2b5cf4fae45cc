package ipc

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
	"drover/worker/internal/doctor/base"
)

var (
	AwaitsNotice = &base.Blocker{
		Check:  "message queues",
		Detail: "has called mq_notify, which cannot be restored, on ",
		Fix:    "try again when it has been notified, or move it with --mode cold",
	}
	HoldsUndo = &base.Blocker{
		Check:  "semaphores",
		Detail: "seems to hold a lock with SEM_UNDO, which cannot be restored, in ",
		Fix:    "try again when it has released the lock, or move it with --mode cold",
	}
)

// ipcState is what a tree has of message queues and semaphores.
type ipcState struct {
	queues     []string     // the names of the POSIX message queues in its own namespace
	hostQueues []base.Owner // those of another namespace that it has open; what: the name
	closed     []string     // those of its host that one of its users owns
	undo       []base.Owner // that may have used SEM_UNDO
	creators   bool         // a semaphore set or System V message queue needs its creator
	segments   []string     // that need their creators
}

// openQueue is a descriptor of a POSIX message queue.
type openQueue struct {
	base.Owner // what: the queue's name
	link       string
}

// InspectObjects finds the tree's ipcState, after its descriptors.
func (src *Source) InspectObjects(root int) error {
	if src.tree.HasKernelThread {
		return nil
	}
	if !src.tree.Inv.OwnIPCNS {
		return src.inspectHostQueues(root)
	}
	return errors.Join(src.inspectQueues(root), sysv.In(root, func() error { return src.inspectSystemV(root) }))
}

func (src *Source) inspectQueues(root int) error {
	ns, err := mqueue.Of(root)
	if err != nil {
		return err
	}
	defer ns.Close()
	s := &src.objects
	paths, err := ns.Paths()
	for _, path := range paths {
		s.queues = append(s.queues, "/"+filepath.Base(path))
	}
	for _, q := range src.openQueues {
		if _, err := os.Stat(q.link); err != nil {
			continue // closed meanwhile
		}
		if !ns.Has(q.link) {
			s.hostQueues = append(s.hostQueues, q.Owner)
			continue
		}
		if name := "/" + filepath.Base(q.What); !slices.Contains(s.queues, name) {
			s.queues = append(s.queues, name)
		}
		src.tree.NeedsInjection(base.Owner{Pid: q.Pid, Comm: q.Comm, What: "its descriptor of the POSIX message queue " + q.What})
		if mqueue.Notifies(q.link) {
			src.tree.Suspects.Add(AwaitsNotice, q.Owner, base.Recurs(func() bool { return mqueue.Notifies(q.link) }))
		}
	}
	return err
}

// inspectHostQueues finds the queues that a tree in its host's IPC namespace uses, or may use.
func (src *Source) inspectHostQueues(root int) error {
	s := &src.objects
	for _, q := range src.openQueues {
		s.hostQueues = append(s.hostQueues, q.Owner)
	}
	ns, err := mqueue.Of(root)
	if err != nil {
		return err
	}
	defer ns.Close()
	paths, err := ns.Paths()
	for _, path := range paths {
		var st unix.Stat_t
		if unix.Stat(path, &st) == nil && slices.ContainsFunc(src.tree.Inv.Processes, func(p workerapi.Process) bool { return p.UID == int(st.Uid) }) {
			s.closed = append(s.closed, "/"+filepath.Base(path))
		}
	}
	return err
}

// InitName is that of drover's own first process of a tree. It has its launcher's list for SEM_UNDO, and uses no semaphore.
const InitName = "drover-init"

// undoAttempts is how often the doctor looks for a lock that may be free for a moment.
const undoAttempts = 4

// inspectSystemV looks at the objects of the calling thread's IPC namespace, which is the tree's.
func (src *Source) inspectSystemV(root int) error {
	s := &src.objects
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
	u, failed := sysv.UndoOf(src.tree.Pids())
	for look := 1; look < undoAttempts && u.Holder == 0 && len(u.Certain) > 0 && failed == nil; look++ {
		wait.For(base.FirstRest)
		u, failed = sysv.UndoOf(src.tree.Pids())
	}
	for _, p := range src.tree.Procs {
		if slices.Contains(u.Users, p.Pid) && (p.Pid != root || p.Comm != InitName) {
			s.undo = append(s.undo, p.Has(""))
		}
		if p.Pid == u.Holder {
			src.tree.Suspects.Add(HoldsUndo, p.Has(u.Held.String()), base.Recurs(func() bool { return undoOf(root, src.tree.CurrentProcs()).Holder != 0 }))
		}
	}
	return errors.Join(err, failed)
}

// undoOf looks at the processes of a tree with an IPC namespace of its own. It finds nothing if the tree is gone.
func undoOf(root int, procs []base.Process) (u sysv.Undo) {
	var pids []int
	for _, p := range procs {
		pids = append(pids, p.Pid)
	}
	_ = sysv.In(root, func() (err error) { u, err = sysv.UndoOf(pids); return err })
	return u
}

// CheckFrozen objects to a frozen tree that holds a lock with SEM_UNDO. Its copy would keep the lock if it ended
// with it, and take the lock again at its end if it had released it.
func (src *Source) CheckFrozen(f *base.Findings) {
	root := src.tree.Procs[0].Pid
	if proc.Namespace(root, "ipc") == proc.Namespace(proc.ThisThread, "ipc") {
		return
	}
	u := undoOf(root, src.tree.Procs)
	if i := slices.IndexFunc(src.tree.Procs, func(p base.Process) bool { return p.Pid == u.Holder }); i >= 0 {
		_ = src.tree.Procs[i].Complete() // only for its pid in the message
		f.Refuse(HoldsUndo.Check, HoldsUndo.Fix, "process %s %s%s", src.tree.Procs[i].Has(""), HoldsUndo.Detail, u.Held)
	}
}

func (src *Source) CheckObjects(f *base.Findings, o *engine.Options) {
	s := src.objects
	o.IPCState = len(s.queues) > 0 || s.creators
	if len(s.queues) > 0 {
		f.OK("message queues", "POSIX message queues move with it: %s", base.Some(s.queues))
	}
	switch {
	case len(s.hostQueues) > 0:
		f.Refuse("message queues", ownIPC, "process %s has the POSIX message queue %s open, which is its host's and would stay behind", s.hostQueues[0], s.hostQueues[0].What)
	case len(s.closed) > 0:
		f.Warn("message queues", "if it needs them, "+ownIPC, "its user has POSIX message queues among the host's, which would stay behind: %s", base.Some(s.closed))
	}
	if len(s.undo) > 0 {
		f.Warn("semaphores", "if it relies on SEM_UNDO, move it with --mode cold",
			"it has System V semaphores, and what the kernel has to undo for SEM_UNDO would be lost; that may concern %s", base.Who(s.undo))
	}
	if len(s.segments) > 0 {
		f.Warn("shm", "if it needs a creator's rights, move it with --mode cold",
			"root would become the creator of what now has another creator than owner: %s", base.Some(s.segments))
	}
}
