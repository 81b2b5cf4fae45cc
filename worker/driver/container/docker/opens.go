package docker

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// This file lists the files that a command opens, by seccomp user notification (Linux 5.5). It only observes: a
// command that wants to can mislead it.

// Layouts of include/uapi/linux/seccomp.h.
type (
	notification struct {
		id   uint64
		pid  uint32
		_    [5]uint32
		args [6]uint64
	}
	response struct {
		id    uint64
		_     [3]uint32
		flags uint32
	}
)

// runAndListOpens runs a command. It returns the paths that the command and its children have passed to openat, in order, whether the
// files exist or not. Relative paths are taken to start at cmd.Dir.
func runAndListOpens(cmd *exec.Cmd) (paths []string, err error) {
	var over atomic.Bool
	var serving sync.WaitGroup
	err = thread.Doomed(func() error {
		listener, err := listen()
		if err == nil {
			serving.Go(func() { paths = serve(listener, cmd.Dir, &over) })
		}
		return err
	}, cmd.Run)
	over.Store(true)
	serving.Wait()
	return paths, err
}

// listen makes each openat of the calling thread and its future children wait for an answer at the returned descriptor.
func listen() (uintptr, error) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_OPENAT, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, fmt.Errorf("listen to system calls (seccomp): %w", errno)
	}
	return fd, nil
}

// serve lets the calls go on until over is set or no caller is left, and closes the listener.
func serve(listener uintptr, dir string, over *atomic.Bool) (paths []string) {
	const pollMillis = 50
	defer unix.Close(int(listener))
	for !over.Load() {
		ready := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if n, err := unix.Poll(ready, pollMillis); n == 0 || errors.Is(err, unix.EINTR) {
			continue
		} else if ready[0].Revents&unix.POLLIN == 0 {
			break
		}
		var n notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&n))); errno != 0 {
			continue // a signal has interrupted the call
		}
		if path := n.path(); filepath.IsAbs(path) {
			paths = append(paths, filepath.Clean(path))
		} else if path != "" && int32(n.args[0]) == unix.AT_FDCWD {
			paths = append(paths, filepath.Join(dir, path))
		}
		goOn := response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
		for errno := unix.EINTR; errno == unix.EINTR; {
			_, _, errno = unix.Syscall(unix.SYS_IOCTL, listener, unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&goOn)))
		}
	}
	return paths
}

// path reads the call's path from the caller's memory. It returns "" if the caller is gone.
func (n notification) path() string {
	var text [unix.PathMax]byte
	local, remote := []unix.Iovec{{Base: &text[0], Len: unix.PathMax}}, []unix.RemoteIovec{{Base: uintptr(n.args[1]), Len: unix.PathMax}}
	_, _ = unix.ProcessVMReadv(int(n.pid), local, remote, 0) // it stops at the end of a mapping
	return unix.ByteSliceToString(text[:])
}
