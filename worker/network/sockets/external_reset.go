package sockets

import (
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/worker/network"
)

// passMark lets a packet through CRIU's lock of a connection (SOCCR_MARK in soccr/soccr.h).
const passMark = 0xc114

// each calls f with a duplicate of each connection's socket, and returns the first error. pids are the processes of the
// tree that has the sockets.
func (all CutConnections) each(pids []int, f func(e end, fd, pid int) error) (first error) {
	tree := NewTree(pids)
	for _, e := range all {
		if err := tree.With(e.At, func(fd, pid int) error { return f(e, fd, pid) }); err != nil && first == nil {
			first = fmt.Errorf("descriptor %d of process %d: %w", e.At.FD, e.At.Pid, err)
		}
	}
	return first
}

// Reset ends the connections in the held tree from which they were dumped, and so tells their peers. If that tree runs
// again, it finds them reset. Reset is idempotent.
func (all CutConnections) Reset(pids []int) error {
	return all.each(pids, func(e end, fd, _ int) error {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil || st.Ino != uint64(e.Inode) {
			return err
		}
		if e.HasLayer {
			_ = resetTCP(fd) // MPTCP has no repair mode, and TLS may only be shut down; the other steps take effect
			return nil
		}
		if e.Transport == image.TCP {
			return resetTCP(fd)
		}
		// A host's service is told when the tree ends. Until then a RECLAIM may need the answer that it is working on.
		if _, service := AtPath(e.Path); service {
			return nil
		}
		return unix.Shutdown(fd, unix.SHUT_RDWR)
	})
}

// resetTCP sends a reset, and leaves the socket as if it had received one. The socket may be in repair mode.
func resetTCP(fd int) error {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.State == unix.BPF_TCP_CLOSE {
		return err
	}
	mark, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK)
	if err != nil {
		return err
	}
	return errors.Join(
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_OFF_NO_WP),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, passMark),
		osfile.Disconnect(fd),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, mark),
		errs.Except(unix.Shutdown(fd, unix.SHUT_RDWR), unix.ENOTCONN), // shutdown takes effect despite ENOTCONN
	)
}

// Resume resets the sockets of the cut connections in a restored tree that is still held. The restore has left them
// unconnected. They get the error ECONNRESET, because a program would take a plain end of file for the end of the data.
func (all CutConnections) Resume(pids []int) error {
	return all.each(pids, func(e end, fd, pid int) error {
		if e.Transport == image.TCP {
			return breakTCP(fd)
		}
		return network.Within(proc.Path(pid, "ns/net"), func() error { return breakUnix(fd) })
	})
}

// breakTCP makes an unconnected socket look reset. It connects the socket in repair mode, which needs no handshake, to
// port 0 on loopback, which nobody can have, and then resets the connection.
func breakTCP(fd int) error {
	var nobody unix.Sockaddr = &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
	if family, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN); family == unix.AF_INET6 {
		nobody = &unix.SockaddrInet6{Addr: netip.IPv6Loopback().As16()}
	}
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON); err != nil {
		return err
	}
	if unix.Connect(fd, nobody) == nil {
		return resetTCP(fd)
	}
	return errors.Join( // without a route, ECONNABORTED is the closest error available
		osfile.Disconnect(fd),
		unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_OFF_NO_WP),
		errs.Except(unix.Shutdown(fd, unix.SHUT_RDWR), unix.ENOTCONN),
	)
}

// breakUnix makes an unconnected socket look reset, by connecting it to a listener that closes without accepting.
func breakUnix(fd int) error {
	kind, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE)
	if err != nil {
		return err
	}
	listener, err := unix.Socket(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(listener)
	if err := errors.Join(unix.Bind(listener, &unix.SockaddrUnix{}), unix.Listen(listener, unix.SOMAXCONN)); err != nil { // the kernel picks a name
		return err
	}
	at, err := unix.Getsockname(listener)
	if err != nil {
		return err
	}
	return unix.Connect(fd, at)
}
