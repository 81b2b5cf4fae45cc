package criu

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// A restored tree becomes a child of the nearest subreaper above its CRIU. For a container, that must be its monitor.
// So a launcher, a descendant of the monitor, starts CRIU for the engine (engine.Launcher). The engine drives that CRIU
// like any other. This file implements both ends of their socket.

// launchOrder asks a launcher to start CRIU. It comes with descriptors: the network namespace, standard error, and
// CRIU's own from 3 up.
type launchOrder struct {
	Args, Env []string
	Cgroup    string
}

// launchNote is every message other than a launchOrder. The launcher sends CRIU's pid, and later how CRIU exited. The
// engine sends the tree's pid once the tree is released.
type launchNote struct {
	Pid   int    `json:",omitempty"`
	Ended string `json:",omitempty"`
	// At is sent with CRIU's pid if the launcher has a Placeholder. The engine sends Yield to have the placeholder's
	// pid freed for the tree.
	At    int  `json:",omitempty"`
	Yield bool `json:",omitempty"`
}

// Placeholder is a child of a launcher whose pid the tree's root is to get.
type Placeholder struct {
	Pid int
	// End kills the placeholder, whose zombie keeps the pid taken. Reap frees the pid.
	End, Reap func()
}

const (
	// maxLaunchFiles is the kernel's SCM_MAX_FD.
	maxLaunchFiles = 253
	// launchTime is how long a launcher may take to start CRIU.
	launchTime = 20 * time.Second
)

// launcher is the engine's end of the socket.
type launcher struct {
	conn   *net.UnixConn
	cgroup string
	pidfd  int // of CRIU
	at     int // the pid that the root is to get, or 0 for any
}

func newLauncher(socket *os.File, cgroup string) (*launcher, error) {
	conn, err := net.FileConn(socket)
	if err != nil {
		return nil, fmt.Errorf("reach the launcher: %w", err)
	}
	c, ok := conn.(*net.UnixConn)
	if !ok {
		return nil, errors.Join(errors.New("the launcher has no unix socket"), conn.Close())
	}
	return &launcher{conn: c, cgroup: cgroup}, nil
}

// start asks the launcher to start cmd in the calling thread's network namespace, and sets cmd.Process.
func (l *launcher) start(cmd *exec.Cmd, stderr *os.File) error {
	network, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer network.Close()
	order := launchOrder{Args: append([]string{cmd.Path}, cmd.Args[1:]...), Env: cmd.Env, Cgroup: l.cgroup}
	var started launchNote
	err = errors.Join(cmd.Err, l.conn.SetReadDeadline(time.Now().Add(launchTime)))
	if err == nil {
		err = sendLaunch(l.conn, order, append([]*os.File{network, stderr}, cmd.ExtraFiles...)...)
	}
	if err == nil {
		_, err = receiveLaunch(l.conn, &started)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the container's runtime is no longer waiting for the restore: %w", err)
	case started.Pid <= 0:
		return errors.New(started.Ended)
	}
	if l.pidfd, err = unix.PidfdOpen(started.Pid, 0); err != nil {
		return err
	}
	l.at = started.At
	cmd.Process, _ = os.FindProcess(started.Pid) // which never fails on Linux
	return l.conn.SetReadDeadline(time.Time{})
}

// wait waits for CRIU and returns how it exited. It kills CRIU if the launcher dies, because no process would adopt the
// tree.
func (l *launcher) wait() string {
	defer unix.Close(l.pidfd)
	said := make(chan string, 1)
	go func() {
		note := launchNote{Ended: "the process that started it has died"}
		_, _ = receiveLaunch(l.conn, &note) // on failure the default text stays
		said <- note.Ended
	}()
	watched := []unix.PollFd{{Fd: int32(l.pidfd), Events: unix.POLLIN}, {Fd: -1, Events: unix.POLLRDHUP}}
	if raw, err := l.conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { watched[1].Fd = int32(fd) }) // it is closed only after CRIU's end
	}
	for watched[0].Revents == 0 {
		if _, err := unix.Poll(watched, -1); err == nil && watched[1].Revents != 0 {
			_ = unix.PidfdSendSignal(l.pidfd, unix.SIGKILL, nil, 0) // it may have ended
			watched[1].Fd = -1
		}
	}
	select {
	case how := <-said:
		return how
	case <-time.After(100 * time.Millisecond):
		return "it has ended"
	}
}

// wantedPid returns the pid that the root must get on this host, or 0. l may be nil.
func (l *launcher) wantedPid() int {
	if l == nil {
		return 0
	}
	return l.at
}

// yield makes the launcher free the wantedPid, if there is one.
func (l *launcher) yield() error {
	if l.wantedPid() == 0 {
		return nil
	}
	return sendLaunch(l.conn, launchNote{Yield: true})
}

// released tells the launcher that the tree runs. It does nothing if l is nil.
func (l *launcher) released(pid int) error {
	if l == nil {
		return nil
	}
	return sendLaunch(l.conn, launchNote{Pid: pid})
}

// Launch runs in the launcher process and starts the CRIU that the engine requests on conn. It returns the tree's pid
// once the tree is released and CRIU has exited. If the engine disconnects or ctx ends first, it kills CRIU and the
// tree. The tree gets a cgroup namespace rooted at its cgroup.
func Launch(ctx context.Context, conn *net.UnixConn) (pid int, err error) {
	return LaunchAt(ctx, conn, Placeholder{End: func() {}, Reap: func() {}})
}

// LaunchAt is Launch for a tree that takes the place of a process in its cgroup. The tree has a pid namespace of its own.
func LaunchAt(ctx context.Context, conn *net.UnixConn, at Placeholder) (pid int, err error) {
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	var order launchOrder
	files, err := receiveLaunch(conn, &order)
	if err != nil {
		return 0, fmt.Errorf("no restore was asked for: %w", err)
	}
	cmd, err := order.start(files)
	osfile.CloseAll(files)
	if err != nil {
		return 0, errors.Join(err, sendLaunch(conn, launchNote{Ended: err.Error()}))
	}
	at.End()                                                           // only now, because systemd removes a cgroup that is empty
	_ = sendLaunch(conn, launchNote{Pid: cmd.Process.Pid, At: at.Pid}) // if that fails, so does the next read
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // ProcessState has the result
		how := cmd.ProcessState.String()
		if ctx.Err() != nil {
			how = context.Cause(ctx).Error()
		}
		_ = sendLaunch(conn, launchNote{Ended: how}) // the engine may have hung up
	}()
	var runs launchNote
	if _, err = receiveLaunch(conn, &runs); err == nil && runs.Yield {
		at.Reap()
		_, err = receiveLaunch(conn, &runs)
	}
	if err != nil {
		_ = cmd.Process.Kill() // it may have ended
		err = errors.Join(errors.New("the restore was called off"), os.WriteFile(filepath.Join(order.Cgroup, "cgroup.kill"), []byte("1"), 0))
	}
	<-ended
	return runs.Pid, err
}

func (o launchOrder) start(files []*os.File) (*exec.Cmd, error) {
	if len(files) < 3 || len(o.Args) == 0 {
		return nil, errors.New("the order to start CRIU is not complete")
	}
	group, err := os.Open(o.Cgroup)
	if err != nil {
		return nil, err
	}
	defer group.Close()
	if err := keepDescriptors(); err != nil {
		return nil, err
	}
	cmd := exec.Command(o.Args[0], o.Args[1:]...)
	cmd.Env, cmd.Dir, cmd.Stderr, cmd.ExtraFiles = o.Env, "/", files[1], files[2:]
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(group.Fd())}
	cmd.SysProcAttr.Unshareflags = unix.CLONE_NEWCGROUP
	return cmd, onDoomedThread([]func() error{enter(files[0]), cmd.Start})
}

func sendLaunch(c *net.UnixConn, v any, files ...*os.File) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return osfile.SendFiles(c, b, files...)
}

func receiveLaunch(c *net.UnixConn, v any) (files []*os.File, err error) {
	p, err := osfile.ReceiveFDs(c, make([]byte, maxMessage), maxLaunchFiles)
	if err != nil {
		return nil, err
	}
	return p.Files(), json.Unmarshal(p.Data, v)
}
