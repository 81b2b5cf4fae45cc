package sockopt

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/kernelstate"
)

// CRIU restores every internet socket as a plain one. It neither saves nor refuses what encrypts, authenticates or steers
// its traffic.

// Extras is what a socket has beyond its options.
type Extras struct {
	// Layer names the protocol that the kernel runs above a TCP connection. Such a connection can only be reset.
	Layer string
	// Guard names what protects or confines the socket, and cannot be carried.
	Guard string
	// Steering is the classic BPF program of its SO_REUSEPORT group, and Place its index there.
	Steering []unix.SockFilter
	Place    int
	// Listener is who has called listen on a unix socket, or nil.
	Listener *User
	// Peer is who has made the other end of a unix socket that neither listens nor has datagrams, or nil.
	Peer *User
}

// The values of Extras.Guard.
const (
	Keys      = "TCP MD5 or TCP-AO keys"
	policy    = "an IPsec policy"
	program   = "an eBPF program"
	onlyLink  = "a route of its own (IP_UNICAST_IF or IPV6_PKTINFO)"
	headers   = "IP options or extension headers"
	onlyLayer = "a protocol above TCP (TCP_ULP)"
)

// LayerName returns Extras.Layer for the kernel's name of an upper layer protocol (ULP), which may be empty.
func LayerName(ulp string) string {
	switch ulp {
	case "tls":
		return "kernel TLS"
	case "mptcp":
		return "multipath TCP"
	}
	return ulp
}

// ReadExtras returns the extras of any socket. It needs kernelstate.LoadSockets, whose first call is slow.
func ReadExtras(fd int) (x Extras, err error) {
	k, err := kindOf(fd)
	if err == nil && k.family == unix.AF_UNIX && k.listens != 0 {
		user, err := PeerUser(fd)
		return Extras{Listener: &user}, err
	}
	if err == nil && k.family == unix.AF_UNIX && k.kind != unix.SOCK_DGRAM {
		if user, err := PeerUser(fd); err == nil { // one that is not connected has none
			x.Peer = &user
		}
	}
	if err != nil || k.family != unix.AF_INET && k.family != unix.AF_INET6 {
		return x, err
	}
	isTCP := k.kind == unix.SOCK_STREAM && k.protocol == unix.IPPROTO_TCP
	hidden, err := kernelstate.ReadSocket(fd, isTCP)
	if errors.Is(err, kernelstate.ErrUnreadable) {
		hidden.HasKeys, err = isTCP && mayHaveKeys(fd), nil
	}
	x.Steering, x.Place = hidden.Steering, hidden.Place
	ulp := k.ulp(fd)
	isConnected := ulp != "" && k.listens == 0 && !IsClosed(fd)
	if isConnected {
		x.Layer = LayerName(ulp)
	}
	_, filterErr := filterLength(fd)
	switch {
	case hidden.HasKeys:
		x.Guard = Keys
	case hidden.HasPolicy:
		x.Guard = policy
	case hidden.IsSteered && hidden.Steering == nil, errors.Is(filterErr, unix.EACCES):
		x.Guard = program
	case hidden.HasSource, k.kind != unix.SOCK_STREAM && (isOn(fd, unix.SOL_IP, unix.IP_UNICAST_IF) || isOn(fd, unix.SOL_IPV6, unix.IPV6_UNICAST_IF)):
		x.Guard = onlyLink
	case k.hasHeaders(fd):
		x.Guard = headers
	case !isConnected && ulp != "" && ulp != "tls" && ulp != "mptcp": // those two protect no later connection
		x.Guard = onlyLayer
	}
	return x, err
}

// ULP returns the kernel's name of the protocol above a TCP socket, such as "tls" or "mptcp", or "".
func ULP(fd int) string {
	k, _ := kindOf(fd) // what is no socket has none
	return k.ulp(fd)
}

func (k socketKind) ulp(fd int) string {
	switch {
	case k.kind != unix.SOCK_STREAM:
	case k.protocol == unix.IPPROTO_MPTCP:
		return "mptcp"
	case k.protocol == unix.IPPROTO_TCP:
		name, _ := unix.GetsockoptString(fd, unix.SOL_TCP, unix.TCP_ULP)
		return name
	}
	return ""
}

// IsClosed reports whether a TCP socket neither listens nor has a connection.
func IsClosed(fd int) bool {
	info, err := unix.GetsockoptTCPInfo(fd, unix.SOL_TCP, unix.TCP_INFO)
	return err != nil || info.State == unix.BPF_TCP_CLOSE
}

// hasHeaders reports whether a socket adds a route or a security label to its packets. It ignores the IPv4 options of a TCP
// connection, which echo those of its client.
func (k socketKind) hasHeaders(fd int) bool {
	var options []image.SocketOption
	if k.kind != unix.SOCK_STREAM || k.listens != 0 {
		options = optionsAt(unix.SOL_IP, unix.IP_OPTIONS)
	}
	if k.family == unix.AF_INET6 {
		options = append(options, optionsAt(unix.SOL_IPV6, unix.IPV6_HOPOPTS, unix.IPV6_RTHDR, unix.IPV6_DSTOPTS)...)
	}
	return slices.ContainsFunc(Get(fd, options), func(o image.SocketOption) bool { return len(o.Value) > 0 })
}

func isOn(fd, level, name int) bool {
	value, err := unix.GetsockoptInt(fd, level, name)
	return err == nil && value != 0
}

// HasFilter reports whether a socket has a filter of either kind.
func HasFilter(fd int) bool {
	length, err := filterLength(fd)
	return length > 0 || errors.Is(err, unix.EACCES)
}

// filterLength returns the length of a socket's classic filter. It fails with EACCES for an eBPF program.
func filterLength(fd int) (uint32, error) {
	var length uint32
	err := getsockopt(fd, unix.SOL_SOCKET, unix.SO_GET_FILTER, nil, &length)
	return length, err
}

// mayHaveKeys is for kernels without BTF. Keys count as memory of a socket's options, and so does a filter.
func mayHaveKeys(fd int) bool {
	var memory [unix.SK_MEMINFO_VARS * 4]byte
	size := uint32(len(memory))
	if err := getsockopt(fd, unix.SOL_SOCKET, unix.SO_MEMINFO, memory[:], &size); err != nil {
		return false
	}
	length, err := filterLength(fd)
	return err == nil && length == 0 && [4]byte(memory[4*unix.SK_MEMINFO_OPTMEM:]) != [4]byte{}
}
