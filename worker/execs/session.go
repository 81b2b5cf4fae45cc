package execs

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/execwire"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/host/pace"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

const (
	// grace is how long a command has between SIGHUP and SIGKILL.
	grace = 2 * time.Second
	// killTime is how long killed processes may take to end.
	killTime = 10 * time.Second
)

// session is the worker's side of one command.
type session struct {
	Open
	tree   Tree
	groups groups
	isCopy bool

	files   [fileCount]*os.File // the reaper's descriptors
	streams streams
	orders  *os.File // to the reaper
	results *os.File // from the reaper
	reaper  *exec.Cmd

	why  atomic.Pointer[error] // the reason for ending it early
	over chan struct{}         // closed when its processes are gone
}

// prepare gathers all that a command needs, and starts nothing.
func prepare(ctx context.Context, t Tree, req workerapi.ExecRequest) (_ *session, err error) {
	s := &session{Open: Open{req.By, describe(req), time.Now()}, tree: t, isCopy: req.Copy != nil, over: make(chan struct{})}
	defer func() {
		if err != nil {
			s.release()
		}
	}()
	err = s.openTree()
	var p plan
	if err == nil {
		p, err = newPlan(ctx, t, req)
	}
	if now, gone := proc.Stat(t.Pid); gone != nil || now.Birth != t.Birth || now.Zombie() { // check last, to be sure that what was read came from the tree
		return nil, treeEnded(t.Name)
	}
	if err != nil {
		return nil, err
	}
	if s.groups, err = newGroups(t.Name); err != nil {
		return nil, err
	}
	if !s.isCopy {
		s.limit()
	}
	p.Groups = s.groups
	if err = s.openFiles(p, req.Terminal); err != nil {
		return nil, errs.New(errs.Failed, "enter service %s: %w", t.Name, err)
	}
	return s, nil
}

func describe(req workerapi.ExecRequest) string {
	switch {
	case req.Copy == nil:
		return req.Program()
	case req.Copy.In:
		return "a copy to " + req.Copy.Path
	}
	return "a copy from " + req.Copy.Path
}

func treeEnded(name string) error {
	return errs.New(errs.Conflict, "service %s has ended", name).WithNext("see `drover show %s`", name)
}

func (s *session) openTree() error {
	pidfd, err := unix.PidfdOpen(s.tree.Pid, 0)
	if err != nil {
		return err
	}
	s.files[treeFD] = os.NewFile(uintptr(pidfd), "tree")
	if s.files[rootFD], err = os.OpenFile(proc.Path(s.tree.Pid, "root"), unix.O_PATH, 0); err != nil {
		return err
	}
	s.files[dirFD], err = os.OpenFile(proc.Path(s.tree.Pid, "cwd"), unix.O_PATH, 0)
	return err
}

// limit gives the command's cgroup the limits that the tree's has.
func (s *session) limit() {
	has, err := settings.Read(cgroup.Group(s.tree.Cgroup))
	if err == nil {
		err = has.Limits.Set(s.groups.command())
	}
	if err != nil {
		slog.Warn("a command runs without its workload's limits", "workload", s.tree.Name, "error", err)
	}
}

func (s *session) openFiles(p plan, terminal *workerapi.Terminal) (err error) {
	if terminal != nil {
		err = s.openTerminal(execwire.Size(*terminal))
	} else {
		err = s.openPipes()
	}
	if err != nil {
		return err
	}
	for _, f := range s.files[:3] { // so that it can open /dev/stdout and its like
		if err := f.Chown(p.UID, -1); err != nil {
			return err
		}
	}
	if s.results, s.files[resultFD], err = os.Pipe(); err != nil {
		return err
	}
	if s.files[orderFD], s.orders, err = os.Pipe(); err != nil {
		return err
	}
	if s.files[planFD], err = p.file(); err != nil {
		return err
	}
	s.files[programFD], err = readOnlyProgram()
	return err
}

// readOnlyProgram opens drover's executable through a read-only mount. A container can make a command execute
// /proc/self/exe, and could otherwise write to the host's drover through that process.
func readOnlyProgram() (*os.File, error) {
	fd, err := unix.OpenTree(unix.AT_FDCWD, "/proc/self/exe", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("open_tree", err)
	}
	return os.NewFile(uintptr(fd), "drover"),
		os.NewSyscallError("mount_setattr", unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}))
}

// start starts the reaper in the tree's pid namespace. The reaper of a file copy stays outside the namespace, because a
// copy starts no processes.
func (s *session) start() error {
	group, err := os.OpenFile(string(s.groups.reaper()), unix.O_PATH, 0)
	if err != nil {
		return err
	}
	defer group.Close()
	s.reaper = &exec.Cmd{
		Path: "/proc/self/fd/" + strconv.Itoa(programFD), Args: []string{"drover", "keeper", "exec"}, Env: []string{}, Dir: "/",
		Stdin: s.files[0], Stdout: s.files[1], Stderr: s.files[2], ExtraFiles: s.files[3:],
		SysProcAttr: &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())},
	}
	err = pace.Normally(func() error {
		if s.isCopy {
			return s.reaper.Start()
		}
		return inPidNamespace(s.files[treeFD], s.reaper.Start)
	})
	for i, f := range s.files {
		if i != treeFD {
			f.Close()
		}
	}
	return err
}

// inPidNamespace calls start so that its child is born in the pid namespace of a process.
func inPidNamespace(pidfd *os.File, start func() error) error {
	own, err := os.Open(proc.Path(proc.Self, "ns/pid"))
	if err != nil {
		return err
	}
	defer own.Close()
	runtime.LockOSThread()
	if err = os.NewSyscallError("setns", unix.Setns(int(pidfd.Fd()), unix.CLONE_NEWPID)); err == nil {
		err = start()
	}
	if unix.Setns(int(own.Fd()), unix.CLONE_NEWPID) == nil { // else the thread ends with its goroutine
		runtime.UnlockOSThread()
	}
	return err
}

// release frees all that the session has.
func (s *session) release() {
	for _, f := range append(s.files[:], s.streams.in, s.streams.out, s.streams.err, s.orders, s.results) {
		f.Close()
	}
	s.removeGroups()
}

func (s *session) removeGroups() {
	if s.groups == "" {
		return
	}
	if err := s.groups.remove(); err != nil {
		slog.Warn("a command's cgroup stays", "workload", s.tree.Name, "error", err)
	}
}

// tell gives the reaper an order.
func (s *session) tell(order byte) { _, _ = s.orders.Write([]byte{order}) } // it fails if the reaper has ended

// end has the reaper end the command. The first reason is the one that the client gets.
func (s *session) end(why error) {
	if !s.why.CompareAndSwap(nil, &why) {
		return
	}
	s.tell(hangUpOrder)
	if s.isCopy {
		s.streams.in.Close() // it then removes the file that it was writing
	}
}

// serve connects the command with its client, until both have ended. It calls gone once the command's processes have
// ended.
func (s *session) serve(life context.Context, conn io.ReadWriteCloser, gone func()) {
	defer s.release()
	peer := execwire.Accept(conn, s.streams.resize)
	var output sync.WaitGroup
	output.Go(func() { drain(peer.Stdout(), s.streams.out) })
	output.Go(func() { drain(peer.Stderr(), s.streams.err) })
	go func() {
		if peer.CopyInput(s.streams.in) && !s.streams.terminal {
			s.streams.in.Close()
			s.tell(inputOrder)
		}
	}()
	go func() {
		select {
		case <-peer.Gone():
			s.end(errs.New(errs.Aborted, "the client has hung up"))
		case <-life.Done():
			s.end(errs.New(errs.Unavailable, "the worker of %s is stopping, which ends the command", s.tree.Name))
		}
		<-s.over
		s.streams.out.Close() // a process of the tree may have been given the other end
		s.streams.err.Close()
	}()
	code, err := s.wait()
	s.removeGroups()
	gone()
	close(s.over)
	output.Wait()
	peer.Finish(code, err)
}

// drain copies a command's output. It reads on if the client is lost, so that the command can end in its own way.
func drain(to io.Writer, from *os.File) {
	if from != nil {
		_, _ = io.Copy(to, from) // a terminal ends with EIO
		_, _ = io.Copy(io.Discard, from)
	}
}

// wait waits for the reaper to exit, and returns how the command ended.
func (s *session) wait() (int, error) {
	var first result // the command's own process writes first, if it has something to say
	unread := json.NewDecoder(s.results).Decode(&first)
	died := s.reaper.Wait()
	switch why := s.why.Load(); {
	case unread == nil && s.isCopy && first == result{}: // it was complete before it could be ended
		return 0, nil
	case why != nil:
		return 0, *why
	case unread == nil:
		return first.Code, first.err()
	case awaitExit(s.files[treeFD], time.Second): // when pid 1 ends, the kernel kills its whole pid namespace
		return 0, treeEnded(s.tree.Name)
	}
	return 0, errs.New(errs.Failed, "the process that watched over the command has ended: %w", cmp.Or(died, unread))
}

// awaitExit reports whether the process of pidfd exits before the timeout within. A negative timeout means no limit.
func awaitExit(pidfd *os.File, within time.Duration) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd.Fd()), Events: unix.POLLIN}}, int(within.Milliseconds()))
		if !errors.Is(err, unix.EINTR) {
			return n > 0
		}
	}
}
