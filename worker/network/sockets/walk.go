package sockets

import (
	"io/fs"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// socket is a duplicate of an internet socket that process pid has as descriptor number.
type socket struct {
	fd, pid, number        int
	family, kind, protocol int
}

// each calls f once for every internet socket of the processes. It skips processes and descriptors that go meanwhile, and
// TCP, whose duplicates could harm a running program: see osfile.DuplicateFrom.
func each(pids []int, f func(socket) error) error {
	seen := map[string]bool{}
	for _, pid := range pids {
		if err := eachOf(pid, seen, f); err != nil {
			return err
		}
	}
	return nil
}

func eachOf(pid int, seen map[string]bool, f func(socket) error) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return unlessGone(err)
	}
	defer unix.Close(process)
	for d := range bpf.NotConnections(pid) {
		if object := d.Object(); strings.HasPrefix(object, "socket:") && !seen[object] {
			seen[object] = true
			if protocol := proc.SocketProtocol(d.Path()); protocol == "" || strings.Contains(protocol, "TCP") || strings.HasPrefix(protocol, "UNIX") {
				continue
			}
			if err := visit(process, pid, d.FD, f); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachAtOnce is like each, on all cores. It calls f in each process that has a socket.
func eachAtOnce(pids []int, f func(socket) error) error {
	return parallel.Each(pids, func(pid int) error { return eachOf(pid, map[string]bool{}, f) })
}

// visit calls f with a duplicate of a descriptor, if that is still an internet socket.
func visit(process, pid, number int, f func(socket) error) error {
	s, err := duplicate(process, pid, number)
	if err != nil {
		return unlessGone(err)
	}
	defer unix.Close(s.fd)
	if s.family != unix.AF_INET && s.family != unix.AF_INET6 {
		return nil
	}
	return f(s)
}

// duplicate takes a duplicate of a descriptor of pid, whose pidfd is process. The caller closes its fd.
func duplicate(process, pid, number int) (s socket, err error) {
	s.pid, s.number = pid, number
	if s.fd, err = unix.PidfdGetfd(process, number, 0); err != nil {
		return s, err
	}
	option := func(name int) int { v, _ := unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, name); return v } // 0 if it is no socket
	s.family, s.kind, s.protocol = option(unix.SO_DOMAIN), option(unix.SO_TYPE), option(unix.SO_PROTOCOL)
	return s, nil
}

func unlessGone(err error) error {
	return errs.Except(err, fs.ErrNotExist, unix.ESRCH, unix.EBADF)
}
