package inject

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// Await blocks until the injector accepts requests.
func (i *Injector) Await(ctx context.Context) error {
	_, _, err := i.ask(ctx, request{Nothing: true}, -1)
	return err
}

// Listen puts a seccomp filter, an array of struct sock_filter, on a process with one thread. It returns the only
// descriptor of the filter's listener (seccomp_unotify(2)). It writes to the free part of the stack, so it is not for a
// workload's processes.
func (i *Injector) Listen(ctx context.Context, pid, pidfd int, filter []byte) (fd int, err error) {
	_, fd, err = i.ask(ctx, request{Pid: pid, Filter: filter}, pidfd)
	return fd, err
}

func listen(ctx context.Context, pid, pidfd int, filter []byte, a *answer) (fd int, err error) {
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd = -1
	err = inThread(ctx, pid, pidfd, func(t *thread) error {
		at := t.saved.freeStack() - uint64(unix.SizeofSockFprog+len(filter))
		program := binary.LittleEndian.AppendUint64(nil, uint64(len(filter)/unix.SizeofSockFilter)) // struct sock_fprog
		program = binary.LittleEndian.AppendUint64(program, at+unix.SizeofSockFprog)
		if _, err := unix.PtracePokeData(t.tid, uintptr(at), append(program, filter...)); err != nil {
			return err
		}
		n, err := t.call(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, at)
		if err != nil {
			return err
		}
		fd, err = unix.PidfdGetfd(pidfd, int(n), 0)
		_, closing := t.call(unix.SYS_CLOSE, uint64(n))
		return errors.Join(err, closing)
	}, &a.Stopped)
	if err == nil {
		return fd, nil
	}
	if fd >= 0 {
		unix.Close(fd)
	}
	return -1, fmt.Errorf("put a seccomp filter on pid %d: %w", pid, err)
}
