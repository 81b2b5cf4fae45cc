package manager

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// A shim tells each runc that it runs to log to the bundle's log.json, and runc opens that file before it does anything.
// A read lease (see fcntl(2)) is granted only while nobody has a file open for writing, and then makes such opens wait.
// The kernel ends the lease with its holder, so a worker that crashes leaves nothing behind.

// longestHold bounds HoldExecs. The kernel itself lets an open wait for 45 s by default.
const longestHold = time.Minute

// HoldExecs keeps the shim from starting further processes in a container until release is called, which is idempotent.
// It first waits, within ctx, for those that are being started.
//
// The hold ends early if the container is to be signalled, changed or removed, because dockerd answers no question about
// it until that is done.
func HoldExecs(ctx context.Context, c Container) (release func(), err error) {
	fd, err := unix.Open(filepath.Join(c.Bundle, "log.json"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, errs.New(errs.Failed, "open runc's log: %w", err)
	}
	wait.Until(ctx, 5*time.Millisecond, func() bool {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_RDLCK)
		return !errors.Is(err, unix.EAGAIN)
	})
	if err != nil {
		unix.Close(fd)
		return nil, errs.New(errs.Failed, "take a lease on runc's log: %w", err)
	}
	holding, end := context.WithTimeout(context.WithoutCancel(ctx), longestHold)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer unix.Close(fd)
		wait.Until(holding, 50*time.Millisecond, func() bool {
			state, _ := unix.FcntlInt(uintptr(fd), unix.F_GETLEASE, 0) // F_UNLCK while an open waits
			return state != unix.F_RDLCK && slices.ContainsFunc(proc.Children(c.Monitor), isUrgent)
		})
		_, _ = unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_UNLCK) // a child that is being forked shares the descriptor
	}()
	return func() { end(); <-ended }, nil
}

// isUrgent reports whether a process is a call of runc that must not wait.
func isUrgent(pid int) bool {
	line, _ := os.ReadFile(proc.Path(pid, "cmdline")) // one that has ended has none
	args := strings.Split(string(line), "\x00")
	return filepath.Base(args[0]) == "runc" && slices.ContainsFunc(args, func(arg string) bool {
		return slices.Contains([]string{"kill", "delete", "update", "pause", "resume", "state"}, arg)
	})
}

// AwaitExecs waits, within ctx, until each process that was started from outside in a container has ended or has reached
// an age. group is the directory of the container's cgroup.
func AwaitExecs(ctx context.Context, c Container, group string, age time.Duration) {
	wait.Until(ctx, 10*time.Millisecond, func() bool {
		pids := proc.InCgroup(group)
		return !slices.ContainsFunc(pids, func(pid int) bool {
			p, err := proc.Stat(pid)
			return err == nil && pid != c.Pid && !slices.Contains(pids, p.Parent) && p.Age() < age
		})
	})
}
