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
	"drover/worker/doctor/check"
)

// These are states of IPC objects that block a dump for as long as they persist.
var (
	awaitsNotice = &check.Blocker{
		Check:  "message queues",
		Detail: "has called mq_notify, which cannot be restored, on ",
		Fix:    "try again when it has been notified, or move it with --mode cold",
	}
	holdsUndo = &check.Blocker{
		Check:  "semaphores",
		Detail: "seems to hold a lock with SEM_UNDO, which cannot be restored, in ",
		Fix:    "try again when it has released the lock, or move it with --mode cold",
	}
)

// ipcState describes a tree's message queues, semaphores and System V objects.
type ipcState struct {
	queues     []string      // the names of the POSIX message queues in its own namespace
	hostQueues []check.Owner // open queues that belong to another IPC namespace; What is the name
	closed     []string      // the host's queues that one of the tree's users owns
	undo       []check.Owner // processes that may have used SEM_UNDO
	creators   bool          // the creator of a semaphore set or System V message queue must be restored
	segments   []string      // segments whose creator would lose rights in a restore
}

// openQueue is a descriptor of a POSIX message queue.
type openQueue struct {
	check.Owner // What is the queue's name
	link        string
}

// InspectObjects finds the tree's message queues and System V objects. Call it after NoteQueue has seen all
// descriptors.
func (src *ipcSource) InspectObjects(root int) error {
	if src.tree.HasKernelThread {
		return nil
	}
	if !src.tree.Inv.OwnIPCNS {
		return src.inspectHostQueues(root)
	}
	return errors.Join(src.inspectQueues(root), sysv.In(root, func() error { return src.inspectSystemV(root) }))
}

// inspectQueues finds the POSIX message queues of a tree that has its own IPC namespace.
func (src *ipcSource) inspectQueues(root int) error {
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
		src.tree.NeedsInjection(check.Owner{Pid: q.Pid, Comm: q.Comm, What: "its descriptor of the POSIX message queue " + q.What})
		if mqueue.Notifies(q.link) {
			src.tree.Suspects.Add(awaitsNotice, q.Owner, check.Recurs(func() bool { return mqueue.Notifies(q.link) }))
		}
	}
	return err
}

// inspectHostQueues finds the queues that a tree in its host's IPC namespace uses, or may use.
func (src *ipcSource) inspectHostQueues(root int) error {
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

// initName is the command name of the init process that drover gives a tree. That process inherits a SEM_UNDO list from
// its launcher, but uses no semaphore.
const initName = "drover-init"

// undoAttempts is how often the doctor searches for the holder of a semaphore, which may be free for a moment.
const undoAttempts = 4

// inspectSystemV examines the System V objects of the tree. The calling thread must be in the tree's IPC namespace.
func (src *ipcSource) inspectSystemV(root int) error {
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
	for attempt := 1; attempt < undoAttempts && u.Holder == 0 && len(u.Certain) > 0 && failed == nil; attempt++ {
		wait.For(check.FirstPoll)
		u, failed = sysv.UndoOf(src.tree.Pids())
	}
	for _, p := range src.tree.Procs {
		if slices.Contains(u.Users, p.Pid) && (p.Pid != root || p.Comm != initName) {
			s.undo = append(s.undo, p.Owns(""))
		}
		if p.Pid == u.Holder {
			src.tree.Suspects.Add(holdsUndo, p.Owns(u.Held.String()), check.Recurs(func() bool { return undoOf(root, src.tree.CurrentProcs()).Holder != 0 }))
		}
	}
	return errors.Join(err, failed)
}

// undoOf finds which processes use SEM_UNDO, in a tree with its own IPC namespace. It finds none if the tree is gone.
func undoOf(root int, procs []check.Process) (u sysv.Undo) {
	var pids []int
	for _, p := range procs {
		pids = append(pids, p.Pid)
	}
	_ = sysv.In(root, func() (err error) { u, err = sysv.UndoOf(pids); return err })
	return u
}

// CheckFrozen refuses a frozen tree that holds a semaphore with SEM_UNDO. A restore loses the undo value: the semaphore
// would stay taken if the process died with it, and be taken again at exit if the process had released it.
func (src *ipcSource) CheckFrozen(f *check.Findings) {
	root := src.tree.Procs[0].Pid
	if proc.Namespace(root, "ipc") == proc.Namespace(proc.ThisThread, "ipc") {
		return
	}
	u := undoOf(root, src.tree.Procs)
	if i := slices.IndexFunc(src.tree.Procs, func(p check.Process) bool { return p.Pid == u.Holder }); i >= 0 {
		_ = src.tree.Procs[i].Complete() // only for its pid in the message
		f.Refuse(holdsUndo.Check, holdsUndo.Fix, "process %s %s%s", src.tree.Procs[i].Owns(""), holdsUndo.Detail, u.Held)
	}
}

// CheckObjects reports what InspectObjects has found, and sets the option that saves the IPC state which CRIU omits.
func (src *ipcSource) CheckObjects(f *check.Findings, o *engine.Options) {
	s := src.objects
	o.IPCState = len(s.queues) > 0 || s.creators
	if len(s.queues) > 0 {
		f.OK("message queues", "POSIX message queues move with it: %s", check.Some(s.queues))
	}
	switch {
	case len(s.hostQueues) > 0:
		f.Refuse("message queues", ownIPC, "process %s has the POSIX message queue %s open, which is its host's and would stay behind", s.hostQueues[0], s.hostQueues[0].What)
	case len(s.closed) > 0:
		f.UndecidedEach(src.tree.Spec, "message queues", ipcDecision, s.closed, "if it needs it, "+ownIPC,
			"its user has a POSIX message queue among the host's, which would stay behind: %s")
	}
	if len(s.undo) > 0 {
		f.Undecided("semaphores", ipcDecision+"SEM_UNDO", "if it relies on SEM_UNDO, move it with --mode cold",
			"it has System V semaphores, and what the kernel has to undo for SEM_UNDO would be lost; that may concern %s", check.Who(s.undo))
	}
	if len(s.segments) > 0 {
		f.Undecided("shm", ipcDecision+"creators", "if it needs a creator's rights, move it with --mode cold",
			"root would become the creator of what now has another creator than owner: %s", check.Some(s.segments))
	}
}
