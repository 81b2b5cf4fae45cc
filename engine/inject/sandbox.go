package inject

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Namespaces selects some of another process's namespaces.
type Namespaces struct {
	Of    int `json:"of"`    // that process
	Kinds int `json:"kinds"` // CLONE_NEWNS and the like
	// Groups become the supplementary groups before a user namespace is entered, which may forbid changing them.
	Groups []uint32 `json:"groups,omitempty"`
	// Users is the path of the user namespace, for a process whose /proc does not show the other one.
	Users string `json:"users,omitempty"`
}

// Enter moves a process with one thread into namespaces. Like Listen, it is not for a workload's running processes.
func (i *Injector) Enter(ctx context.Context, pid, pidfd int, into Namespaces) error {
	_, _, err := i.ask(ctx, request{Pid: pid, Enter: &into}, pidfd)
	return err
}

func (t *thread) enter(n Namespaces) error {
	if n.Kinds&unix.CLONE_NEWUSER != 0 {
		var groups []byte
		for _, g := range n.Groups {
			groups = binary.LittleEndian.AppendUint32(groups, g)
		}
		at, err := t.onStack(groups)
		if err == nil {
			_, err = t.call(unix.SYS_SETGROUPS, uint64(len(n.Groups)), at)
		}
		if err != nil {
			return fmt.Errorf("set the groups of pid %d: %w", t.tid, err)
		}
	}
	var err error
	for _, k := range kinds { // by their paths, because the process may be in another pid namespace
		path := proc.Path(n.Of, "ns/"+k.name)
		if k.flag == unix.CLONE_NEWUSER {
			path = cmp.Or(n.Users, path)
		}
		if err == nil && n.Kinds&k.flag != 0 {
			err = t.setNamespace(path)
		}
	}
	if err != nil {
		return fmt.Errorf("move pid %d into the namespaces of pid %d: %w", t.tid, n.Of, err)
	}
	return nil
}

// kinds lists the namespaces that can be entered. They are ordered so that entering one does not take away the /proc or
// the privileges needed for the next.
var kinds = []struct {
	flag int
	name string
}{
	{unix.CLONE_NEWUTS, "uts"}, {unix.CLONE_NEWIPC, "ipc"}, {unix.CLONE_NEWCGROUP, "cgroup"}, {unix.CLONE_NEWTIME, "time"},
	{unix.CLONE_NEWNS, "mnt"}, {unix.CLONE_NEWUSER, "user"},
}

func (t *thread) setNamespace(path string) error {
	fd, err := t.open([]byte(path), unix.O_RDONLY)
	if err != nil {
		return err
	}
	_, err = t.call(unix.SYS_SETNS, uint64(fd), 0)
	_, closing := t.call(unix.SYS_CLOSE, uint64(fd))
	return errors.Join(err, closing)
}

// onStack writes data to the free part of the stack, and returns its address.
func (t *thread) onStack(data []byte) (uint64, error) {
	at := (t.saved.freeStack() - uint64(len(data))) &^ 15
	_, err := unix.PtracePokeData(t.tid, uintptr(at), data)
	return at, err
}

// Locate makes a process open a path with O_PATH, and returns the descriptor's number there. Like Listen, it is not for a
// workload's running processes.
func (i *Injector) Locate(ctx context.Context, pid, pidfd int, path string) (number int, err error) {
	a, _, err := i.ask(ctx, request{Pid: pid, Locate: []byte(path)}, pidfd)
	return a.Number, err
}

func (t *thread) open(path []byte, flags uint64) (int64, error) {
	at, err := t.onStack(append(path, 0))
	if err != nil {
		return 0, err
	}
	here := int64(unix.AT_FDCWD)
	return t.call(unix.SYS_OPENAT, uint64(here), at, flags)
}

// DenyWriteExec adds flags to a process's PR_SET_MDWE, and returns all that it has then. With 0 it only asks. A kernel
// without that setting reports none.
func (i *Injector) DenyWriteExec(ctx context.Context, pid, pidfd, flags int) (has int, err error) {
	a, _, err := i.ask(ctx, request{Pid: pid, DenyWriteExec: &flags}, pidfd)
	return a.Number, err
}

func (t *thread) denyWriteExec(flags int) (int64, error) {
	if flags != 0 {
		if _, err := t.call(unix.SYS_PRCTL, unix.PR_SET_MDWE, uint64(flags), 0, 0, 0); err != nil {
			return 0, fmt.Errorf("deny pid %d memory that is writable and executable: %w", t.tid, err)
		}
	}
	has, err := t.call(unix.SYS_PRCTL, unix.PR_GET_MDWE, 0, 0, 0, 0)
	if errors.Is(err, unix.EINVAL) {
		return 0, nil
	}
	return has, err
}

// numberFrom runs f in a thread of a process, and answers with its result.
func numberFrom(ctx context.Context, pid, pidfd int, a *answer, f func(*thread) (int64, error)) error {
	return inThread(ctx, pid, pidfd, func(t *thread) error {
		n, err := f(t)
		a.Number = int(n)
		return err
	}, &a.Stopped)
}
