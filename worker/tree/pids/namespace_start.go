package pids

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/worker/host/mounts"
	"drover/worker/host/pace"
)

// command begins the command line of an init.
var command = []string{"drover", "keeper", "init"}

// HasNamespace reports whether a process is in a pid namespace that this package has made.
func HasNamespace(pid int) bool {
	if theirs := proc.Namespace(pid, "pid"); theirs == "" || theirs == proc.Namespace(proc.ThisThread, "pid") {
		return false
	}
	line, _ := os.ReadFile(proc.Path(pid, "root/proc/1/cmdline")) // it may have ended
	return proc.InnerPid(pid) != 1 && strings.HasPrefix(string(line), strings.Join(command, "\x00")+"\x00")
}

// NamespaceCounter returns the initial ns_last_pid of a namespace for a tree with these pids. It is chosen so that CRIU and its
// helpers take none of the tree's pids, and is never 0.
func NamespaceCounter(pids []int) int {
	const helpers, growth = 200, 5000
	if len(pids) == 0 || slices.Min(pids) > helpers {
		return 1
	}
	return slices.Max(pids) + growth
}

// NamespacePlan describes a namespace.
type NamespacePlan struct {
	Workload string
	Binary   string // drover's; "" is this process's
	Cgroup   string // for the init
	Home     string // a directory of the workload's, for what is mounted in the namespace
	Counter  int
	Notifies bool // the tree is a service that may talk to systemd
	// Placeholder is the pid of the process whose mount namespace the tree gets. If it is 0, the tree gets a copy of
	// the mount namespace of the process Like, or of this process if Like is 0 too.
	Placeholder, Like int
}

// Namespace is a new pid namespace that waits for its tree.
type Namespace struct {
	// Init is a pidfd, for engine.Init.
	Init *os.File

	pid    int
	home   string
	orders io.WriteCloser
	said   *bufio.Reader
}

// The descriptors that an init starts with; see engine.InitRoot.
const rootFD, usersFD, programFD, notesFD = 3, 4, 5, 6

// StartNamespace makes a namespace. The caller closes it.
func StartNamespace(p NamespacePlan) (_ *Namespace, err error) {
	defer func() { err = errs.Wrap(err, "make a pid namespace for the service") }()
	var given []*os.File
	defer func() { osfile.CloseAll(given) }()
	root := proc.Path(cmp.Or(p.Like, os.Getpid()), "root") // a drill's copy must not reach the host's own files
	for i, path := range []string{root, proc.Path(cmp.Or(p.Placeholder, os.Getpid()), "ns/user"), cmp.Or(p.Binary, "/proc/self/exe"), p.Cgroup} {
		f, err := os.OpenFile(path, map[bool]int{true: os.O_RDONLY, false: unix.O_PATH}[rootFD+i == usersFD], 0)
		if err != nil {
			return nil, err
		}
		given = append(given, f)
	}
	notes := filepath.Join(p.Home, "notify")
	if err := os.MkdirAll(p.Home, 0o700); err != nil {
		return nil, err
	}
	socket, err := listenForNotes(notes)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	pidfd := -1
	cmd := &exec.Cmd{
		Path: "/proc/self/fd/" + strconv.Itoa(programFD), Args: append(slices.Clone(command), p.Workload, strconv.Itoa(p.Counter), strconv.FormatBool(p.Placeholder == 0)),
		Env: []string{"GOMAXPROCS=1"}, Dir: "/", ExtraFiles: append(given[:3:3], socket),
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(given[3].Fd()), Cloneflags: unix.CLONE_NEWPID, PidFD: &pidfd},
	}
	if p.Placeholder == 0 {
		cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWNS
	}
	orders, err1 := cmd.StdinPipe()
	said, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if err := mounts.Inside(cmp.Or(p.Placeholder, p.Like, os.Getpid()), func() error { return pace.Normally(cmd.Start) }); err != nil {
		return nil, err
	}
	n := &Namespace{Init: os.NewFile(uintptr(pidfd), "init"), pid: cmd.Process.Pid, home: p.Home, orders: orders, said: bufio.NewReader(said)}
	err = n.answer()
	if err == nil && p.Notifies {
		err = n.mount(notes, notifySocket)
	}
	go func() { _ = cmd.Wait() }() // it lives as long as the tree
	if err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// mount mounts a file of the host over one in the tree's mount namespace.
func (n *Namespace) mount(source, path string) error {
	mount, err := unix.OpenTree(unix.AT_FDCWD, source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(mount)
	if err := unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Propagation: unix.MS_PRIVATE}); err != nil {
		return err
	}
	return errs.Wrap(mounts.Inside(n.pid, func() error {
		at, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS})
		if err != nil {
			return errs.Except(err, unix.ENOENT) // its sandbox hides it
		}
		defer unix.Close(at)
		return unix.MoveMount(mount, "", at, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
	}), "mount over %s", path)
}

// answer waits for the init's next line, which is empty or tells of a failure.
func (n *Namespace) answer() error {
	line, err := n.said.ReadString('\n')
	switch {
	case err != nil:
		return errs.New(errs.Failed, "its first process has ended")
	case line != "\n":
		return errs.New(errs.Failed, "%s", strings.TrimSpace(line))
	}
	return nil
}

// order is the message in which the worker describes the restored tree to the namespace's init.
type order struct {
	Root, Last  int // pids in the namespace
	Files       []file
	Directories []string // on the host: the tree's own, in which it may make further pid files
	Hidden      bool     `json:"Unseen"` // nobody outside reads its files
}

func (n *Namespace) tell(o order) error {
	if err := json.NewEncoder(n.orders).Encode(o); err != nil {
		return err
	}
	return n.answer()
}

// Close releases the worker's handles on the namespace. The init exits as soon as the namespace has no other process.
func (n *Namespace) Close() {
	n.orders.Close()
	n.Init.Close()
}
