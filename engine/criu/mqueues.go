package criu

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/mqueue"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// CRIU does not support POSIX message queues. A dump copies the queues of the tree's own IPC namespace into an image,
// and has CRIU record their descriptors as external files. A restore makes the namespace and the queues before CRIU
// gets its request. CRIU then joins the namespace and opens the queues.

// savedQueue is an entry of image.MessageQueues.
type savedQueue struct {
	mqueue.Queue
	Keys []string `json:"keys,omitempty"` // the external files that stand for it

	path string // that leads to it during the dump
}

// messageQueues holds the POSIX message queues of a tree that is being dumped.
type messageQueues struct {
	tree    engine.Tree
	own     *mqueue.Namespace // nil if the tree is in the engine's namespace
	open    bool              // it had a descriptor of one before the freeze
	found   map[uint64]*savedQueue
	mounted []string // where it has them as files, if there are any with names
}

// queuesMount is CRIU's key for the tree's mqueue mounts during a dump. CRIU refuses a mount that has queues, unless it
// is external.
const queuesMount = "drover-queues"

// findMessageQueues inspects the tree while it still runs, so that a tree without queues is not paused for the search.
func findMessageQueues(t engine.Tree) (m *messageQueues, err error) {
	m = &messageQueues{tree: t, found: map[uint64]*savedQueue{}}
	if theirs := proc.Namespace(t.Pid, "ipc"); theirs != "" && theirs != proc.Namespace(os.Getpid(), "ipc") {
		if m.own, err = mqueue.Of(t.Pid); err != nil {
			return nil, errs.New(errs.Failed, "dump pid %d: %w", t.Pid, err)
		}
	}
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) {
		if m.open = mqueue.IsQueue(d); m.open {
			break
		}
	}
	return m, nil
}

// Close implements io.Closer.
func (m *messageQueues) Close() error {
	if m.own == nil {
		return nil
	}
	return m.own.Close()
}

// inspectFrozen finds the queues of the frozen tree, and adds the external resources for their descriptors to a list.
// m may be nil.
func (m *messageQueues) inspectFrozen(external *[]string) (err error) {
	if m == nil {
		return nil
	}
	var paths []string
	if m.own != nil {
		paths, err = m.own.Paths()
	}
	if len(paths) > 0 && err == nil {
		m.mounted, err = m.own.MountPoints(m.tree.Pid)
	}
	for _, point := range m.mounted {
		*external = append(*external, "mnt["+point+"]:"+queuesMount)
	}
	for _, path := range paths {
		_, _, failed := m.note(path, path)
		err = errors.Join(err, failed)
	}
	if err != nil || len(paths) == 0 && !m.open {
		return errs.WrapAs(errs.Failed, err, "dump pid %d: list its POSIX message queues", m.tree.Pid)
	}
	for d := range bpf.NotConnections(proc.Tree(m.tree.Pid, m.tree.Cgroup)...) {
		if !mqueue.IsQueue(d) {
			continue
		}
		if m.own == nil || !m.own.Has(d.Path()) {
			return errs.New(errs.Refused, "dump pid %d: it has the POSIX message queue %s open, which is its host's: %w", m.tree.Pid, d.Target(), engine.ErrUnsupported).
				WithNext("start it with `drover run NAME -- COMMAND`, which gives it an IPC namespace of its own")
		}
		q, key, err := m.note(d.Path(), strings.TrimSuffix(d.Target(), " (deleted)"))
		if err != nil {
			return errs.New(errs.Failed, "dump pid %d: look at %s: %w", m.tree.Pid, d.Target(), err)
		}
		if !slices.Contains(q.Keys, key) {
			q.Keys, *external = append(q.Keys, key), append(*external, key)
		}
	}
	for _, q := range m.found {
		if mqueue.Notifies(q.path) { // the kernel does not show the value that comes with the notification
			return errs.New(errs.Refused, "dump pid %d: it has called mq_notify on the POSIX message queue /%s, which cannot be restored: %w", m.tree.Pid, q.Name, engine.ErrMoment).
				WithNext("try again when it has been notified, or move it with --mode cold")
		}
	}
	return nil
}

// note adds the queue at a path unless it is known, and returns it with the external file of that path.
func (m *messageQueues) note(path, name string) (q *savedQueue, key string, err error) {
	var st unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_MNT_ID|unix.STATX_INO, &st); err != nil {
		return nil, "", err
	}
	if m.found[st.Ino] == nil {
		m.found[st.Ino] = &savedQueue{Queue: mqueue.Queue{Name: []byte(filepath.Base(name))}, path: path}
	}
	return m.found[st.Ino], image.ExternalFile(st.Mnt_id, st.Ino), nil
}

// describe adds the queues to the images in dir. m may be nil.
func (m *messageQueues) describe(e *Engine, dir string) error {
	if m == nil {
		return nil
	}
	var all []savedQueue
	alone := sync.OnceValue(m.alone)
	peek := func(fd int) ([]mqueue.Message, error) {
		if err := alone(); err != nil {
			return nil, err
		}
		return e.peek(fd)
	}
	for _, inode := range slices.Sorted(maps.Keys(m.found)) {
		q := m.found[inode]
		copied, err := mqueue.Copy(q.path, peek)
		if err != nil {
			return errs.Wrap(err, "dump pid %d: copy the POSIX message queue /%s", m.tree.Pid, q.Name)
		}
		copied.Name = q.Name
		all = append(all, savedQueue{Queue: copied, Keys: q.Keys})
	}
	if len(m.mounted) > 0 {
		if err := image.OwnMounts(dir, queuesMount); err != nil {
			return err
		}
	}
	return saveList(dir, image.MessageQueues, all)
}

// peek leaves mqueue.Peek to an injector if there is one, because that outlives this process.
func (e *Engine) peek(queue int) ([]mqueue.Message, error) {
	injector, err := e.startInjector()
	if errors.Is(err, inject.ErrMachine) {
		return mqueue.Peek(queue)
	}
	if err != nil {
		return nil, err
	}
	defer injector.Close()
	return injector.Messages(context.Background(), queue)
}

// alone fails if a process that is not frozen has one of the queues open, such as one of `drover exec`.
func (m *messageQueues) alone() error {
	pids, err := proc.All()
	tree, ns := proc.Tree(m.tree.Pid, m.tree.Cgroup), proc.Namespace(m.tree.Pid, "ipc")
	pids = slices.DeleteFunc(pids, func(pid int) bool { return slices.Contains(tree, pid) || proc.Namespace(pid, "ipc") != ns })
	for d := range bpf.NotConnections(pids...) {
		if mqueue.IsQueue(d) && m.own.Has(d.Path()) {
			return errs.New(errs.Conflict, "process %d is not of the service, and has %s open: %w", d.Pid, d.Target(), engine.ErrMoment).
				WithNext("try again when that process has ended")
		}
	}
	return err
}

// makeMessageQueues creates the queues in the images for a CRIU that waits for its request, and returns the files that
// the tree inherits.
func (r *restore) makeMessageQueues(ctx context.Context, req *engine.RestoreRequest) (inherit []*rpc.InheritFd, err error) {
	defer func() { err = errs.Wrap(err, "restore its POSIX message queues") }()
	all, err := loadList[savedQueue](osfile.Path(r.s.images, "."), image.MessageQueues)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	ns, err := r.ipcNamespace(req)
	if err != nil {
		return nil, err
	}
	r.s.beside = append(r.s.beside, ns)
	for _, unlinked := range []bool{true, false} { // another may have the name by now
		for _, q := range all {
			if q.Unlinked != unlinked {
				continue
			}
			given, err := r.makeMessageQueue(ctx, ns, q)
			if err != nil {
				return nil, err
			}
			inherit = append(inherit, given...)
		}
	}
	return inherit, nil
}

func (r *restore) makeMessageQueue(ctx context.Context, ns *os.File, q savedQueue) (inherit []*rpc.InheritFd, err error) {
	f, err := q.Make(ns)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if len(q.Keys) == 0 {
		return nil, nil
	}
	err = withPidfd(r.s.cmd.Process.Pid, func(pid, pidfd int) error {
		if err := r.prepareForDescriptors(ctx, pid); err != nil {
			return err
		}
		for _, key := range q.Keys {
			fd, err := r.confiner.injector.Locate(ctx, pid, pidfd, r.pathForCRIU(f))
			if err != nil {
				return err
			}
			inherit = append(inherit, &rpc.InheritFd{Key: new(key), Fd: new(int32(fd))})
		}
		return nil
	})
	return inherit, err
}

// ipcNamespace returns the IPC namespace that the tree will have. If CRIU would make that, it makes one for CRIU to join.
func (r *restore) ipcNamespace(req *engine.RestoreRequest) (ns *os.File, err error) {
	switch {
	case req.Options.JoinIPC != "":
		return os.Open(req.Options.JoinIPC)
	case len(r.memory.join) > 0:
		return osfile.Duplicate(req.Inherit[engine.IPC])
	case r.confiner.entersUsers() && sharesIPC(r.confiner.placeholder):
		return nil, errs.New(errs.Refused, "its unit gives it no IPC namespace on this host").WithNext("make PrivateIPC= the same")
	case r.confiner.entersUsers(), r.confiner.emptyIPC:
		return os.Open(proc.Path(r.confiner.placeholder, "ns/ipc"))
	}
	err = onDoomedThread([]func() error{leaveIPC, func() (err error) {
		ns, err = os.Open("/proc/thread-self/ns/ipc")
		return err
	}})
	if err == nil {
		r.memory.join = []*rpc.JoinNamespace{{Ns: new("ipc"), NsFile: new(r.pathForCRIU(ns))}}
	}
	return ns, err
}

// pathForCRIU returns the path by which CRIU opens a file of this process.
func (r *restore) pathForCRIU(f *os.File) string {
	path := proc.Path(os.Getpid(), fmt.Sprint("fd/", f.Fd()))
	if r.confiner.init != 0 {
		return engine.InitRoot + path
	}
	return path
}
