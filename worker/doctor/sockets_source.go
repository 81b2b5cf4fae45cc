package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/sockopt"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/network"
)

// socketsSource collects the facts about a tree's sockets and pipes on its current host.
type socketsSource struct {
	Connections []socketConnection       // established TCP connections, except relayed ones and those with the host's services
	Unix        UnixConnections          // unix connections whose other end is outside the tree
	OtherEnds   map[check.Owner]OtherEnd // for the entries of Unix
	Undumpable  []check.Owner            // sockets that CRIU cannot dump; What is the family or protocol, such as "SCTP"
	LogSockets  []engine.Outlet          // connections to the journal, which a restore makes again on the target

	// HasExtras says that a socket has a layer, which a dump of protocol.Previous would not handle.
	HasExtras bool

	tree  *check.Tree
	files *filesSource // is told the paths to which unix sockets are bound

	tcpTables  *tables[socktab.TCP]
	unixTables *tables[socktab.Unix]

	sockets   map[string]heldSocket  // by "socket:[inode]"
	peers     map[string]check.Owner // the outside ends of the tree's unix sockets, by "socket:[inode]"
	datagrams map[string]bool        // whether each entry of peers is a datagram socket
	servers   map[string]bool        // whether each of the peers has accepted its connection
	layered   []check.Owner          // TCP connections with a protocol above them; What describes each
	guarded   []check.Owner          // sockets that would lose a protection; What is a sockopt.Extras.Guard
	owners    map[sockopt.Owner]bool // of the internet sockets, except root
	relayed   []socketConnection     // TCP connections that this host will relay after a move; What names the two ends
	flows     []network.Flow         // the conntrack entries by which the host forwards the workload's address to its container
	pipes     map[string]pipeEnds    // by "pipe:[inode]"
	cutPipes  []cutPipe
}

// newSocketsSource returns an empty socketsSource for a tree.
func newSocketsSource(tree *check.Tree, files *filesSource) *socketsSource {
	return &socketsSource{
		tree: tree, files: files, OtherEnds: map[check.Owner]OtherEnd{}, sockets: map[string]heldSocket{},
		peers: map[string]check.Owner{}, datagrams: map[string]bool{}, servers: map[string]bool{}, pipes: map[string]pipeEnds{},
		owners: map[sockopt.Owner]bool{}, tcpTables: newTables(listTCP), unixTables: newTables(socktab.ListUnix),
	}
}

// NoteSocket records a descriptor of the socket with a name like "socket:[inode]", for Inspect to examine.
func (src *socketsSource) NoteSocket(p *check.Process, fd, name string) {
	if _, known := src.sockets[name]; !known {
		n, _ := strconv.Atoi(fd)
		src.sockets[name] = heldSocket{p.Owns(""), p.Pid, n}
	}
}

// heldSocket says which process of the tree has a socket, and where.
type heldSocket struct {
	check.Owner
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
	protocolNames = map[int]string{unix.IPPROTO_SCTP: "SCTP", unix.IPPROTO_DCCP: "DCCP", 256: "SMC"}
)

// Inspect inspects each socket once.
func (src *socketsSource) Inspect(ctx context.Context) error {
	names := make([]string, 0, len(src.sockets))
	names = slices.AppendSeq(names, maps.Keys(src.sockets))
	slices.Sort(names)
	for _, name := range names {
		if err := ctx.Err(); err != nil {
			return err
		}
		if src.fromTables(ctx, name, src.sockets[name]) {
			continue
		}
		if err := src.socket(ctx, name, src.sockets[name]); err != nil {
			return err
		}
	}
	src.dropServicePorts()
	if err := src.findRelayed(); err != nil {
		return err
	}
	return src.findPeers()
}

// socket examines one socket of the tree through a duplicate of its descriptor.
func (src *socketsSource) socket(ctx context.Context, name string, s heldSocket) error {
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
	extras, err := sockopt.ReadExtras(fd)
	if err != nil {
		return errs.New(errs.Failed, "look at socket %d of process %d: %w", s.fd, s.host, err)
	}
	if extras.Guard != "" {
		src.noteGuard(s.Owner, extras.Guard)
	}
	if extras.Steering != nil && !slices.Contains(src.tree.Inv.Needs, workerapi.TaskState) {
		src.tree.Inv.Needs = append(src.tree.Inv.Needs, workerapi.TaskState)
	}
	src.HasExtras = src.HasExtras || protocol == unix.IPPROTO_MPTCP
	if protocol == unix.IPPROTO_MPTCP { // its listener is restored as plain TCP
		protocol = unix.IPPROTO_TCP
	}
	s.What = ""
	switch {
	case !slices.Contains(dumpableFamilies, family):
		s.What = familyNames[family]
		if s.What == "" {
			s.What = fmt.Sprintf("address family %d", family)
		}
	case family == unix.AF_UNIX:
		src.files.NoteUnixSocket(unixName(unix.Getsockname(fd)))
		src.noteLogSocket(ctx, name, s.host, unixName(unix.Getpeername(fd)))
	case kind == unix.SOCK_RAW: // CRIU dumps it whatever its protocol, and it has no port
		src.noteOwner(s)
	case family == unix.AF_INET || family == unix.AF_INET6:
		s.What = protocolNames[protocol]
		src.noteOwner(s)
		src.internet(s.Owner, fd, family, kind, protocol, option(unix.SO_ACCEPTCONN) != 0)
		src.suspectInternet(s, fd, family, protocol, option(unix.SO_ACCEPTCONN) != 0)
	}
	if s.What != "" {
		src.Undumpable = append(src.Undumpable, s.Owner)
	}
	return nil
}

// internet records an IP socket as an established connection or as a listening port.
func (src *socketsSource) internet(o check.Owner, fd, family, kind, protocol int, listens bool) {
	local := addressOf(unix.Getsockname(fd))
	if protocol == unix.IPPROTO_TCP && !listens {
		remote := addressOf(unix.Getpeername(fd)) // it has none if it has just ended, or has not begun
		if info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && isConnection(int(info.State)) && remote.IsValid() {
			src.noteConnection(socketConnection{o, local, remote}, sockopt.LayerName(sockopt.ULP(fd)))
		}
		return
	}
	name := map[int]string{unix.SOCK_STREAM: "tcp", unix.SOCK_DGRAM: "udp"}[kind]
	if family == unix.AF_INET6 && name != "" {
		name += "6"
	}
	if name == "" || local.Port() == 0 || kind == unix.SOCK_STREAM && !listens {
		return
	}
	list := &src.tree.Inv.Listeners
	if src.tree.Inv.OwnNetNS {
		list = &src.tree.Inv.OwnListeners
	}
	if len(*list) >= check.MaxListeners {
		src.tree.Inv.Truncated = src.tree.Inv.Truncated || !src.tree.Inv.OwnNetNS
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

func unixName(sa unix.Sockaddr, _ error) string {
	if a, is := sa.(*unix.SockaddrUnix); is {
		return a.Name
	}
	return ""
}

// inodeOf parses a check.SocketName, and returns 0 for any other name.
func inodeOf(name string) uint32 {
	inode, _ := proc.SocketInode(name)
	return uint32(inode)
}

// familyFixes say how to do without a kind of socket.
var familyFixes = map[string]string{
	"SMC": "start it without smc_run",
}

func (src *socketsSource) noteGuard(o check.Owner, guard string) {
	o.What = guard
	src.guarded = append(src.guarded, o)
}

// CheckFamilies refuses each family and protocol that CRIU cannot dump, and each protection that it would drop.
func (src *socketsSource) CheckFamilies(f *check.Findings) {
	f.RefuseEach("sockets", src.guarded, nil, "move it with --mode cold", "a socket with %s would lose that: %s")
	f.RefuseEach("sockets", src.Undumpable, familyFixes, "close such sockets before the move", "sockets of the kind %s cannot be dumped: %s")
}
