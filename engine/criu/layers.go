package criu

import (
	"errors"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
)

// CRIU refuses a socket of multipath TCP, which every Go server listens on. It takes a connection with kernel TLS for a
// plain one, whose program would then send plain text.
//
// So when CRIU asks its copy of such a socket for the protocol, the interceptor replaces that copy with a stand-in: a new
// TCP socket with the same options. CRIU reads the addresses and the state from the kernel's table, by the original's
// inode. Nothing changes in the tree.
//
// A listener is restored as plain TCP, to which multipath clients fall back. Its connections with other clients are plain
// TCP already. A connection with a layer is marked in the images, for the caller to cut.

// losesLayered reports whether a dump may leave out the connections with a layer. A restore point needs no consent.
func losesLayered(o engine.Options) bool { return o.ResetConnections || o.ClosedTCP || o.QuietTCP }

// needsStandIns reports whether a running tree may have sockets that need a stand-in. Other trees are spared the cost.
func needsStandIns(t engine.Tree, o engine.Options) bool {
	if _, err := os.Stat(proc.Path(t.Pid, "net/tls_stat")); err == nil && losesLayered(o) && !o.ClosedTCP {
		return true
	}
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) {
		if strings.HasPrefix(d.Object(), "socket:") && strings.HasPrefix(proc.SocketProtocol(proc.Path(d.Pid, "fd/"+d.Name)), "MPTCP") {
			return true
		}
	}
	return false
}

// standIn returns the socket that CRIU is to see in place of one, or -1 if it is to see the original.
func standIn(original int) (int, error) {
	if sockopt.ULP(original) == "" || isOnlyBound(original) {
		return -1, nil
	}
	return plainCopy(original)
}

// isOnlyBound reports whether a socket has a port, and has yet to listen or connect. No table shows it.
func isOnlyBound(fd int) bool { return sockopt.IsClosed(fd) && !hasEnded(fd) && portOf(fd) != 0 }

func hasEnded(fd int) bool {
	ready := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	_, _ = unix.Poll(ready, 0) // it does not wait
	return ready[0].Revents&unix.POLLRDHUP != 0
}

func portOf(fd int) int {
	switch at, _ := unix.Getsockname(fd); at := at.(type) {
	case *unix.SockaddrInet4:
		return at.Port
	case *unix.SockaddrInet6:
		return at.Port
	}
	return 0
}

// plainCopy returns a TCP socket without an address, which has the network and the options of another, or -1.
func plainCopy(from int) (fd int, err error) {
	family, err := unix.GetsockoptInt(from, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return -1, err
	}
	ns, err := unix.IoctlRetInt(from, unix.SIOCGSKNS)
	if err != nil {
		return -1, err
	}
	network := os.NewFile(uintptr(ns), "network")
	defer network.Close()
	fd = -1
	err = inNetwork(network, func() (err error) {
		if fd, err = unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP); err != nil {
			return err
		}
		return errors.Join(sockopt.CopyForCRIU(fd, from, family), copyV6Only(fd, from, family))
	})
	if err != nil {
		if fd >= 0 {
			unix.Close(fd)
		}
		return -1, err
	}
	if hasEnded(from) {
		_ = unix.Shutdown(fd, unix.SHUT_RDWR) // it takes effect despite ENOTCONN
	}
	return fd, nil
}

// copyV6Only is for older kernels, whose multipath sockets do not tell IPV6_V6ONLY.
func copyV6Only(to, from, family int) error {
	if _, err := unix.GetsockoptInt(from, unix.SOL_IPV6, unix.IPV6_V6ONLY); err == nil || family != unix.AF_INET6 {
		return nil
	}
	var st unix.Stat_t
	listeners, err := socktab.ListTCP(1 << socktab.Listening)
	if err = errors.Join(err, unix.Fstat(from, &st)); err != nil {
		return err
	}
	only := 0
	if slices.ContainsFunc(listeners, func(s socktab.TCP) bool { return uint64(s.Inode) == st.Ino && s.V6Only }) {
		only = 1
	}
	return unix.SetsockoptInt(to, unix.SOL_IPV6, unix.IPV6_V6ONLY, only)
}

// addExtras completes the description of a dumped socket. It fails if the copy would be less protected.
func addExtras(root int, s *image.Socket, x sockopt.Extras, o engine.Options) error {
	switch {
	case x.Guard != "" && (!s.IsConnection || !o.ClosedTCP):
		return errs.New(errs.Refused, "dump pid %d: one of its sockets has %s, which a copy would lose: %w", root, x.Guard, engine.ErrMoment).
			WithNext("%s", untilClosed)
	case x.Layer != "" && !losesLayered(o):
		return errs.New(errs.Refused, "dump pid %d: one of its connections uses %s, and cannot go on in a copy: %w", root, x.Layer, engine.ErrMoment).
			WithNext("if its peers connect again by themselves, move it with --reset-connections; otherwise %s", untilClosed)
	}
	s.HasLayer = x.Layer != "" && !o.ClosedTCP
	if s.Binding != nil {
		s.Binding.Steering, s.Binding.Place = x.Steering, x.Place
	}
	return nil
}
