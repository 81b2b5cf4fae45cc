package criu

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/linux/proc"
)

// release resumes a tree that CRIU left without rolling back, for example because it was killed. It takes the sockets
// out of repair mode, unlocks the network and thaws the cgroup. In this order, the tree never reads a socket in repair
// mode (EPERM). lock names the dump's lock table, as for removeLocks. It is not an error if the tree is gone.
func release(t engine.Tree, lock string, thaw func() error) error {
	var failed []error
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		if err := Unrepair(pid); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, fs.ErrNotExist) {
			failed = append(failed, fmt.Errorf("sockets may be left in repair mode: %w", err))
		}
	}
	if err := removeLocks(netnsOf(t.Pid), lock); err != nil {
		failed = append(failed, err)
	}
	if t.Cgroup != "" {
		if err := thaw(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			failed = append(failed, fmt.Errorf("the service stays frozen: %w", err))
		}
	}
	err := errors.Join(failed...)
	return errs.WrapAs(errs.Failed, err, "let pid %d run", t.Pid)
}

func onlyThaw(t engine.Tree) func() error { return func() error { return setFrozen(t.Cgroup, false) } }

func undo(t engine.Tree, images string, thaw func() error) error {
	if lock := LockName(images); lock != "" {
		return release(t, lock, thaw)
	}
	if t.Cgroup == "" { // CRIU had not begun: nothing of the tree is locked or in repair mode
		return nil
	}
	err := errs.Except(thaw(), fs.ErrNotExist)
	return errs.WrapAs(errs.Failed, err, "let pid %d run", t.Pid)
}

// LockName returns how the name of the nft table begins with which the dump in images locked its tree's connections, or
// "". A successful dump leaves its table in place, and each dump has its own.
func LockName(images string) string {
	d, err := os.Open(images)
	if err != nil {
		return ""
	}
	defer d.Close()
	return lockOf(d)
}

// lockOf returns the LockName of an open directory.
func lockOf(images *os.File) string {
	name := lockTable(images)
	return name[:min(len(name), longestLock)]
}

// lockTable returns the whole name that the CRIU of a dump gives its table, and removes in a restore; or "".
func lockTable(images *os.File) string {
	id := inLogHead(images, runIDLine)
	if id == "" {
		return ""
	}
	if engine.Older(inLogHead(images, versionLine), "4.3") {
		return (lockPrefix + id)[:longestLock]
	}
	return lockPrefix + id
}

// Unrepair turns TCP_REPAIR off on every TCP socket of a process that has it on, through copies of its descriptors
// (pidfd_getfd(2)); the process itself need not run.
func Unrepair(pid int) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("open pid %d: %w", pid, err)
	}
	defer unix.Close(pidfd)
	var failed error
	err = proc.EachDescriptor(pid, func(d proc.Descriptor) error {
		if !strings.HasPrefix(d.Object(), "socket:") {
			return nil
		}
		if fd, err := unix.PidfdGetfd(pidfd, d.FD, 0); err == nil { // else it was closed meanwhile
			if on, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR); err == nil && on == 1 {
				failed = errors.Join(failed, unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 0),
					// Leaving repair mode clears SO_REUSEADDR, which a restarted server needs to bind within a minute.
					unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
			}
			unix.Close(fd)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("list descriptors of pid %d: %w", pid, err)
	}
	return failed
}

// lockPrefix starts the names of the nft tables with which CRIU locks connections. The rest is the dump's run id.
// CRIU 4.2 truncates it to have 31 characters in "inet CRIU-…" (criu/netfilter.c), and 4.3 does not. Both a successful
// dump and a killed CRIU leave the table in place.
const (
	lockPrefix  = "CRIU-"
	longestLock = 31 - len("inet ")
	ownLock     = lockPrefix + "drover" // see lockNetwork
)

// openTables opens the nft tables of a network namespace, "" for the caller's own.
func openTables(netns string) (c *nftables.Conn, done func(), err error) {
	var opts []nftables.ConnOption
	if netns != "" {
		ns, err := os.Open(netns)
		if err != nil {
			return nil, nil, fmt.Errorf("open network namespace: %w", err)
		}
		defer ns.Close()
		opts = append(opts, nftables.WithNetNSFd(int(ns.Fd())))
	}
	if c, done, err = nft.Open(opts...); err != nil {
		return nil, nil, fmt.Errorf("connect to nftables: %w", err)
	}
	return c, done, nil
}

// removeLocks deletes the table whose LockName is lock, unless that is "", and drover's own, which exists only in a namespace
// with a single tree. It keeps all other tables, because they may belong to concurrent dumps or stopped trees.
func removeLocks(netns, lock string) error {
	c, done, err := openTables(netns)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the namespace ended with its last process
	}
	if err != nil {
		return err
	}
	defer done()
	tables, err := c.ListTables()
	if err != nil {
		return fmt.Errorf("list nft tables: %w", err)
	}
	n := 0
	for _, t := range tables {
		if t.Name == ownLock || lock != "" && strings.HasPrefix(t.Name, lock) {
			// The containers of a pod share the table. With the add, the batch succeeds even if another one was faster.
			c.DelTable(c.AddTable(t))
			n++
		}
	}
	if n == 0 {
		return nil
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("delete CRIU's network locks: %w", err)
	}
	return nil
}

// Kill implements engine.Engine.
func (e *Engine) Kill(ctx context.Context, t engine.Tree) error {
	if t.Cgroup == "" {
		return errs.New(errs.Invalid, "kill pid %d: a service is killed by its cgroup, and none was given", t.Pid)
	}
	err := kill(ctx, t.Cgroup)
	return errs.WrapAs(errs.Failed, err, "kill pid %d", t.Pid)
}

// Continue implements engine.Engine.
func (e *Engine) Continue(ctx context.Context, t engine.Tree, keepStopped []int) error {
	if len(proc.Tree(t.Pid, t.Cgroup)) == 0 {
		return errs.New(errs.NotFound, "continue pid %d: %w", t.Pid, engine.ErrGone).WithNext("see `drover show SERVICE` for how it ended")
	}
	if err := release(t, t.Lock, onlyThaw(t)); err != nil {
		return err
	}
	err := signalAll(t, unix.SIGCONT, keepStopped)
	return errs.WrapAs(errs.Failed, err, "continue pid %d", t.Pid)
}

// signalAll sends a signal to every process of a tree except those in spare, which are pids in the tree's pid
// namespace.
func signalAll(t engine.Tree, sig unix.Signal, spare []int) error {
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		if slices.Contains(spare, proc.InnerPid(pid)) {
			continue
		}
		if err := unix.Kill(pid, sig); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("send %s to pid %d: %w", unix.SignalName(sig), pid, err)
		}
	}
	return nil
}
