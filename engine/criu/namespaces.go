package criu

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// namespaces holds a tree's UTS and IPC namespaces, so that CRIU can start inside them. CRIU then treats them as its
// own and does not dump them. Otherwise it would fork a process for each and wait for both, during the freeze. drover
// reads their content and adds it to the images (image.AddNamespaces), which then match those that CRIU writes from
// outside.
type namespaces struct {
	uts, ipc *os.File
	pid      int
	read     chan struct{} // closed when content and err are known; nil before inspectFrozen
	content  image.Namespaces
	err      error
}

// joinable returns a tree's UTS and IPC namespaces if CRIU can start in them. It returns nil if the tree shares one
// with this process, has processes in different ones, or has System V IPC objects, which only CRIU can dump.
func joinable(t engine.Tree) *namespaces {
	n := &namespaces{pid: t.Pid}
	for kind, file := range map[string]**os.File{"uts": &n.uts, "ipc": &n.ipc} {
		theirs := proc.Namespace(t.Pid, kind)
		if theirs == "" || theirs == proc.Namespace(os.Getpid(), kind) || !proc.InNamespace(proc.Tree(t.Pid, t.Cgroup), kind, theirs) {
			n.Close()
			return nil
		}
		*file, _ = os.Open(proc.Path(t.Pid, "ns/"+kind)) // if this fails, so does enter
	}
	if n.inspect(); n.err != nil {
		n.Close()
		return nil
	}
	return n
}

// Close closes the namespace descriptors. It may be called again.
func (n *namespaces) Close() error { return errors.Join(n.uts.Close(), n.ipc.Close()) }

// enter moves the calling thread into the namespaces. A dump that fails may close them meanwhile.
func (n *namespaces) enter() error {
	for _, ns := range []*os.File{n.uts, n.ipc} {
		if err := osfile.Control(ns, func(fd int) error { return unix.Setns(fd, 0) }); err != nil {
			return fmt.Errorf("enter the service's UTS and IPC namespaces: %w", err)
		}
	}
	return nil
}

// inspect reads the content of the namespaces into n.content, and sets n.err.
func (n *namespaces) inspect() {
	n.err = onDoomedThread([]func() error{n.enter, func() (err error) {
		n.content, err = readNamespaces()
		return err
	}})
}

// inspectFrozen runs inspect in the background. The tree must be frozen.
func (n *namespaces) inspectFrozen() {
	n.read = make(chan struct{})
	go func() {
		defer close(n.read)
		n.inspect()
	}()
}

// outdated returns an engine.ErrMoment if the frozen tree has an IPC object that it has created since joinable checked.
// CRIU itself fails on a segment that is attached. The next dump leaves the namespaces to CRIU. n may be nil.
func (n *namespaces) outdated() error {
	if n == nil || n.read == nil {
		return nil
	}
	if <-n.read; !errors.Is(n.err, errSystemV) {
		return nil
	}
	return errs.New(errs.Failed, "pid %d has just created an IPC object: %w: %w", n.pid, n.err, engine.ErrMoment)
}

// describe adds the namespaces to the images in dir, unless they are outdated.
func (n *namespaces) describe(dir string) error {
	if err := n.outdated(); err != nil {
		return err
	}
	if n.err != nil {
		return errs.New(errs.Failed, "describe the UTS and IPC namespaces of pid %d: %w", n.pid, n.err)
	}
	return image.AddNamespaces(dir, n.content)
}

var errSystemV = errors.New("there are System V shared memory, semaphores or message queues")

// ipcSettings are the files below /proc/sys that CRIU reads for an IPC namespace (ipc_sysctl_req in criu/ipc_ns.c),
// with their field numbers in its image.
var ipcSettings = []struct {
	field int32
	file  string
}{
	{1, "kernel/sem"}, {2, "kernel/msgmax"}, {3, "kernel/msgmnb"}, {4, "kernel/msgmni"}, {5, "kernel/auto_msgmni"}, {6, "kernel/shmmax"},
	{7, "kernel/shmall"}, {8, "kernel/shmmni"}, {9, "kernel/shm_rmid_forced"}, {10, "fs/mqueue/queues_max"}, {11, "fs/mqueue/msg_max"},
	{12, "fs/mqueue/msgsize_max"}, {13, "fs/mqueue/msg_default"}, {14, "fs/mqueue/msgsize_default"}, {15, "kernel/msg_next_id"},
	{16, "kernel/sem_next_id"}, {17, "kernel/shm_next_id"},
}

// readNamespaces reads the calling thread's UTS and IPC namespaces. It fails with errSystemV if they contain System V
// IPC objects.
func readNamespaces() (n image.Namespaces, err error) {
	for _, kind := range []string{"shm", "sem", "msg"} {
		list, err := os.ReadFile("/proc/sysvipc/" + kind)
		if err != nil {
			return n, err
		}
		if bytes.Count(list, []byte("\n")) > 1 { // the first line is a heading
			return n, errSystemV
		}
	}
	var names unix.Utsname
	if err := unix.Uname(&names); err != nil {
		return n, err
	}
	n.Node, n.Domain = unix.ByteSliceToString(names.Nodename[:]), unix.ByteSliceToString(names.Domainname[:])
	for _, s := range ipcSettings {
		text, err := os.ReadFile("/proc/sys/" + s.file)
		if err != nil {
			return n, err
		}
		for value := range strings.FieldsSeq(string(text)) {
			if value == "-1" { // an unset next id; -1 cannot be written back
				continue
			}
			v, err := strconv.ParseUint(value, 10, 64)
			if err != nil {
				return n, err
			}
			n.IPC = append(n.IPC, image.IPCSetting{Field: s.field, Value: v})
		}
	}
	return n, nil
}
