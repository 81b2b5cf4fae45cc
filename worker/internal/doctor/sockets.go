package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/internal/network"
)

// heldSocket says which process of the tree has a socket, and where.
type heldSocket struct {
	owner
	host int // the process, as this host sees it
	fd   int
}

// Families and protocols that CRIU dumps. Everything else it refuses in the middle of the dump.
var (
	dumpableFamilies = []int{unix.AF_UNIX, unix.AF_INET, unix.AF_INET6, unix.AF_NETLINK, unix.AF_PACKET}
	familyNames      = map[int]string{
		unix.AF_VSOCK: "AF_VSOCK", unix.AF_ALG: "AF_ALG", unix.AF_BLUETOOTH: "Bluetooth", unix.AF_CAN: "CAN", unix.AF_XDP: "AF_XDP",
		unix.AF_TIPC: "TIPC", unix.AF_KEY: "AF_KEY", unix.AF_SMC: "SMC", unix.AF_RDS: "RDS", unix.AF_QIPCRTR: "QIPCRTR", unix.AF_NFC: "NFC",
	}
	protocolNames = map[int]string{unix.IPPROTO_MPTCP: "MPTCP", unix.IPPROTO_SCTP: "SCTP", unix.IPPROTO_DCCP: "DCCP", 256: "SMC"}
)

// lookAtSockets inspects each socket once through a duplicate of its descriptor. That reveals its protocol, and works
// in any network namespace.
func (l *inspection) lookAtSockets(ctx context.Context) error {
	names := make([]string, 0, len(l.sockets))
	names = slices.AppendSeq(names, maps.Keys(l.sockets))
	slices.Sort(names)
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := l.socket(ctx, name, l.sockets[name]); err != nil {
			return err
		}
	}
	l.dropServicePorts()
	if err := l.findRelayed(); err != nil {
		return err
	}
	return l.findPeers()
}

func (l *inspection) socket(ctx context.Context, name string, s heldSocket) error {
	fd, err := osfile.DuplicateFrom(s.host, s.fd)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EBADF) {
		return nil // closed meanwhile
	}
	if err != nil {
		return errs.New(errs.Failed, "look at socket %d of process %d: %w", s.fd, s.host, err).
			WithNext("the worker must run as root, on a kernel from 5.6 on")
	}
	defer unix.Close(fd)
	family, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if errors.Is(err, unix.ENOTSOCK) {
		return nil // closed meanwhile, and the number is that of something else
	}
	option := func(o int) int { v, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, o); return v }
	kind, protocol := option(unix.SO_TYPE), option(unix.SO_PROTOCOL)
	s.what = ""
	switch {
	case !slices.Contains(dumpableFamilies, family):
		s.what = familyNames[family]
		if s.what == "" {
			s.what = fmt.Sprintf("address family %d", family)
		}
	case family == unix.AF_UNIX:
		l.boundUnix(fd)
		l.outlet(ctx, name, s.host, fd)
	case kind == unix.SOCK_RAW: // CRIU dumps it whatever its protocol, and it has no port
	case family == unix.AF_INET || family == unix.AF_INET6:
		s.what = protocolNames[protocol]
		l.internet(s.owner, fd, family, kind, protocol, option(unix.SO_ACCEPTCONN) != 0)
		l.suspectInternet(s, fd, family, protocol, option(unix.SO_ACCEPTCONN) != 0)
	}
	if s.what != "" {
		l.seen.families = append(l.seen.families, s.owner)
	}
	return nil
}

// internet notes a connection or a port.
func (l *inspection) internet(o owner, fd, family, kind, protocol int, listens bool) {
	local := addressOf(unix.Getsockname(fd))
	if protocol == unix.IPPROTO_TCP && !listens {
		remote := addressOf(unix.Getpeername(fd)) // it has none if it has just ended, or has not begun
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && isConnection(int(info.State)) && remote.IsValid() {
			l.seen.connections = append(l.seen.connections, connection{o, local, remote})
		}
		return
	}
	name := map[int]string{unix.SOCK_STREAM: "tcp", unix.SOCK_DGRAM: "udp"}[kind]
	if protocol == unix.IPPROTO_MPTCP {
		name = "mptcp"
	} else if family == unix.AF_INET6 && name != "" {
		name += "6"
	}
	if name == "" || local.Port() == 0 || kind == unix.SOCK_STREAM && !listens {
		return
	}
	list := &l.inv.Listeners
	if l.inv.OwnNetNS {
		list = &l.inv.OwnListeners
	}
	if len(*list) >= maxListeners {
		l.inv.Truncated = l.inv.Truncated || !l.inv.OwnNetNS
		return
	}
	connected := addressOf(unix.Getpeername(fd)).IsValid()
	*list = append(*list, workerapi.Listener{Proto: name, Address: local.Addr().String(), Port: int(local.Port()), Connected: connected})
}

// isConnection reports whether a TCP state (net/tcp_states.h) is one that CRIU dumps only as an established connection.
func isConnection(state int) bool {
	const synSent, timeWait, closed, listen, newSynReceived = 2, 6, 7, 10, 12
	return state != 0 && !slices.Contains([]int{synSent, timeWait, closed, listen, newSynReceived}, state)
}

func addressOf(sa unix.Sockaddr, err error) netip.AddrPort {
	switch a := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port))
	}
	return netip.AddrPort{}
}

// boundUnix notes the directory of a unix socket that has a path: it is made anew on the target.
func (l *inspection) boundUnix(fd int) {
	sa, err := unix.Getsockname(fd)
	a, ok := sa.(*unix.SockaddrUnix)
	if err != nil || !ok || !strings.HasPrefix(a.Name, "/") {
		return
	}
	dir := inRootOf(l.procs[0].pid, path.Dir(a.Name)) // /var/run/postgresql is in the volume /run/postgresql
	at := proc.Path(l.procs[0].pid, "root") + dir
	var st unix.Stat_t
	if unix.Stat(at, &st) != nil || l.comesAlong(at, dir) {
		return
	}
	if _, known := l.files[dir]; !known && len(l.files) < maxFiles {
		l.files[dir] = workerapi.File{Path: dir, Mode: st.Mode}
	}
	l.links[dir] = link{name: at, id: inode{st.Dev, st.Ino}, more: true}
	if len(l.inv.Sockets) < maxFiles {
		l.inv.Sockets = append(l.inv.Sockets, a.Name)
	}
}

// inRootOf returns a path without symbolic links, which it follows as a process would. A path that leads nowhere stays
// as it is.
func inRootOf(pid int, name string) string {
	root, err := unix.Open(proc.Path(pid, "root"), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return name
	}
	defer unix.Close(root)
	fd, err := unix.Openat2(root, name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
	if err != nil {
		return name
	}
	defer unix.Close(fd)
	if to, err := os.Readlink(osfile.FDPath(fd)); err == nil {
		return to
	}
	return name
}

// findPeers finds the other ends of the tree's connected unix sockets.
func (l *inspection) findPeers() error {
	all, err := l.unixSockets()
	for own, s := range all {
		mine, ok := l.sockets[socketName(own)]
		other := socketName(s.Peer)
		outlet := slices.ContainsFunc(l.seen.outlets, func(o engine.Outlet) bool { return o.Inode == own })
		if _, inTree := l.sockets[other]; ok && !inTree && s.Peer != 0 && !outlet && !l.isToService(all[s.Peer]) {
			if !s.Datagram { // nobody could connect a socket pair again
				mine.what = cmp.Or(all[s.Peer].Name, s.Name)
			}
			l.peers[other], l.datagrams[other] = mine.owner, s.Datagram
		}
	}
	l.suspectUnix(all)
	switch {
	case err == nil, errs.KindOf(err) == errs.NotFound:
		return nil // sockets came or went while they were listed: those of the tree that matter stay
	}
	return errs.New(errs.Failed, "list unix sockets: %w", err)
}

// unixSockets lists the unix sockets of the tree's network namespace.
func (l *inspection) unixSockets() (all map[uint32]socktab.Unix, err error) {
	ns := ""
	if l.inv.OwnNetNS {
		ns = proc.Path(l.procs[0].pid, "ns/net")
	}
	err = network.Within(ns, func() error {
		all, err = socktab.ListUnix()
		return err
	})
	return all, err
}

func socketName(inode uint32) string { return "socket:[" + strconv.FormatUint(uint64(inode), 10) + "]" }

// inodeOf parses a socketName, and returns 0 for any other name.
func inodeOf(name string) (inode uint32) {
	_, _ = fmt.Sscanf(name, "socket:[%d]", &inode)
	return inode
}
