package network

import (
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
)

// A restored socket has no round-trip sample, so the kernel gives it a retransmission timeout of 3 s (tcp_init_metrics).
// A connection that had data to send then stalls that long. The kernel remembers round-trip times by pair of addresses,
// but learns them only from a connection that ends. So drover makes one over loopback for each pair.
//
// Its sockets have CRIU's mark, which passes the fence and the network lock. Only packets with that mark are routed to
// loopback: a local route for all would make the kernel answer ARP for the peer.
const (
	primeTable = criuMark
	primePort  = 4 // not assigned by IANA
	// primeWait bounds each step. Loopback answers at once, unless a firewall of the host drops the packet.
	primeWait = 20 * time.Millisecond
)

// priming is held while the route for priming exists.
var priming sync.Mutex

// Prime gives connections that are about to be restored in a namespace ("" for the host's) a retransmission timeout of
// 200 ms. No packet leaves the namespace.
func Prime(nsPath string, connections []image.Connection) error {
	type pair struct{ local, peer netip.Addr }
	byFamily := map[int]map[pair]bool{unix.AF_INET: {}, unix.AF_INET6: {}}
	for _, c := range connections {
		if p := (pair{c.Local.Addr(), c.Peer.Addr()}); !p.peer.IsLoopback() && !p.peer.IsLinkLocalUnicast() && !p.local.IsLinkLocalUnicast() {
			byFamily[familyOf(p.peer)][p] = true
		}
	}
	for family, pairs := range byFamily {
		if len(pairs) == 0 {
			continue
		}
		err := within(nsPath, func() error {
			return withMarkedLocal(family, func() error {
				for p := range pairs {
					if err := converse(p.local, p.peer); err != nil {
						return err
					}
				}
				return nil
			})
		})
		if err != nil {
			return errs.New(errs.Failed, "prime round-trip times in %s: %w", where(nsPath), err)
		}
	}
	return nil
}

func familyOf(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// withMarkedLocal runs f while every address of a family is local for packets with CRIU's mark.
func withMarkedLocal(family int, f func() error) error {
	priming.Lock()
	defer priming.Unlock()
	return withLink("lo", func(h *netlink.Handle, lo netlink.Link) error {
		route := &netlink.Route{
			LinkIndex: lo.Attrs().Index, Dst: everywhere(netip.IPv6Unspecified()), Type: unix.RTN_LOCAL, Table: primeTable, Scope: netlink.SCOPE_HOST,
		}
		if family == unix.AF_INET {
			route.Dst = everywhere(netip.IPv4Unspecified())
		}
		rule := netlink.NewRule()
		rule.Family, rule.Priority, rule.Mark, rule.Table = family, 1, criuMark, primeTable
		rule.IifName = "lo" // what the host forwards for a moving workload has the mark too
		if err := h.RouteReplace(route); err != nil {
			return err
		}
		if err := h.RuleAdd(rule); err != nil && !errors.Is(err, unix.EEXIST) { // a worker that died has left it
			return errors.Join(err, h.RouteDel(route))
		}
		return errors.Join(f(), h.RuleDel(rule), h.RouteDel(route))
	})
}

// converse opens and closes a connection from local to peer, both of which this thread plays. The peer closes first, so
// that no port of local stays in TIME_WAIT.
func converse(local, peer netip.Addr) error {
	listener, err := markedSocket(netip.AddrPortFrom(peer, primePort))
	if err != nil {
		return err
	}
	defer unix.Close(listener)
	client, err := markedSocket(netip.AddrPortFrom(local, 0))
	if err != nil {
		return err
	}
	defer unix.Close(client)
	if err := unix.Listen(listener, 1); err != nil {
		return err
	}
	if err := unix.Connect(client, socketAddress(netip.AddrPortFrom(peer, primePort))); err != nil && !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	if err := readable(listener); err != nil {
		return err
	}
	server, _, err := unix.Accept4(listener, unix.SOCK_CLOEXEC)
	if err != nil {
		return err
	}
	unix.Close(server)
	return readable(client)
}

// markedSocket returns a TCP socket with CRIU's mark. It is bound to an address that need not be here.
func markedSocket(at netip.AddrPort) (int, error) {
	fd, err := unix.Socket(familyOf(at.Addr()), unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return -1, err
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, criuMark), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1),
		unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_TRANSPARENT, 1), unix.Bind(fd, socketAddress(at)))
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

func socketAddress(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}

// readable waits for primeWait until a socket has a connection to accept, or its end to read.
func readable(fd int) error {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(primeWait.Milliseconds()))
		switch {
		case errors.Is(err, unix.EINTR):
		case err == nil && n == 0:
			return unix.ETIMEDOUT
		default:
			return err
		}
	}
}
