// Package osfile has the operations on open files that package os lacks. Every descriptor that it makes is closed on
// exec, and every error is the system call's own.
package osfile

import (
	"cmp"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// FDPath returns the path through which this process reaches a descriptor's file, even if that is renamed.
func FDPath(fd int) string { return "/proc/self/fd/" + strconv.Itoa(fd) }

// Path is FDPath for an open file, or for names below an open directory.
func Path(f *os.File, names ...string) string {
	return filepath.Join(FDPath(int(f.Fd())), filepath.Join(names...))
}

// InMemory creates an empty memfd.
func InMemory(name string) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

// SocketPair returns two connected Unix sockets of a kind such as unix.SOCK_STREAM.
func SocketPair(kind int, name string) (a, b *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(fds[0]), name), os.NewFile(uintptr(fds[1]), name), nil
}

// Duplicate returns a second descriptor of an open file.
func Duplicate(f *os.File) (*os.File, error) {
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

// DuplicateFrom returns a duplicate of another process's descriptor. The caller closes it.
//
// Do not use it on the connections or pipes of a running program. An epoll entry lasts as long as its open file, so a
// program that closes its descriptor meanwhile gets events for something that it has freed.
func DuplicateFrom(pid, fd int) (int, error) {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(process)
	return unix.PidfdGetfd(process, fd, 0)
}

// Control calls f with the descriptor of c, which stays open meanwhile. Unlike File.Fd, it keeps c non-blocking.
func Control(c syscall.Conn, f func(fd int) error) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

// Peer returns the credentials of the process at the other end of c.
func Peer(c *net.UnixConn) (peer *unix.Ucred, err error) {
	err = Control(c, func(fd int) (err error) {
		peer, err = unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
		return err
	})
	return peer, err
}

// Set writes a value to a file of the kernel's, such as a cgroup's. It never creates the file.
func Set(path, value string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return cmp.Or(err, f.Close())
}

// CloseAll closes files and ignores the errors.
func CloseAll[C io.Closer](all []C) {
	for _, c := range all {
		c.Close()
	}
}

// GrowTable makes room for n descriptors in this process, or as many as its limit allows. Each time the table of a process with
// threads doubles, the kernel waits for a grace period, which takes 10 ms or more. f is any open file.
func GrowTable(f *os.File, n int) {
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // it cannot fail
	_ = Control(f, func(fd int) error {            // otherwise the table grows later
		high, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, int(min(uint64(n), limit.Cur))-1)
		if err != nil {
			return err
		}
		return unix.Close(high)
	})
}
