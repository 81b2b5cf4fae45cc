// Package sockopt lists, reads and sets the options and owners of sockets that move, and finds what they would lose.
package sockopt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// Options that CRIU neither dumps nor restores, by level. Some are newer than golang.org/x/sys.
//
// For an option of TCP connections, also name the kernel's field that holds it in engine/conns/fields.go. Otherwise that
// package finds that it cannot see the option, and carries no connections.
var (
	ofAnySocket = optionsAt(unix.SOL_SOCKET, unix.SO_DEBUG, unix.SO_TIMESTAMP, unix.SO_TIMESTAMPNS, unix.SO_TIMESTAMP_NEW, unix.SO_TIMESTAMPNS_NEW,
		unix.SO_TIMESTAMPING, unix.SO_RXQ_OVFL, unix.SO_SELECT_ERR_QUEUE, unix.SO_MAX_PACING_RATE, unix.SO_BUSY_POLL, unix.SO_ZEROCOPY,
		unix.SO_PEEK_OFF, unix.SO_RCVMARK, unix.SO_LOCK_FILTER)
	ofUnix = optionsAt(unix.SOL_SOCKET, unix.SO_PASSPIDFD, 83 /* SO_PASSRIGHTS */)
	ofIPv4 = optionsAt(unix.SOL_IP, unix.IP_RECVOPTS, unix.IP_MTU_DISCOVER, unix.IP_RECVERR, unix.IP_RECVTTL, unix.IP_RECVTOS,
		unix.IP_TRANSPARENT, unix.IP_RECVORIGDSTADDR, unix.IP_MINTTL, unix.IP_BIND_ADDRESS_NO_PORT, unix.IP_LOCAL_PORT_RANGE)
	ofIPv6 = optionsAt(unix.SOL_IPV6, unix.IPV6_UNICAST_HOPS, unix.IPV6_MTU_DISCOVER, unix.IPV6_RECVERR, unix.IPV6_RECVHOPLIMIT,
		unix.IPV6_RECVPATHMTU, unix.IPV6_DONTFRAG, unix.IPV6_RECVTCLASS, unix.IPV6_TCLASS, unix.IPV6_ADDR_PREFERENCES, unix.IPV6_MINHOPCOUNT,
		unix.IPV6_RECVORIGDSTADDR, unix.IPV6_TRANSPARENT)
	ofTCP = optionsAt(unix.SOL_TCP, unix.TCP_SYNCNT, unix.TCP_LINGER2, unix.TCP_CONGESTION, unix.TCP_THIN_LINEAR_TIMEOUTS, unix.TCP_USER_TIMEOUT,
		unix.TCP_NOTSENT_LOWAT, unix.TCP_SAVE_SYN, unix.TCP_INQ, unix.TCP_TX_DELAY, 44 /* TCP_RTO_MAX_MS */)
	ofListeners = optionsAt(unix.SOL_TCP, unix.TCP_MAXSEG, unix.TCP_FASTOPEN, unix.TCP_DEFER_ACCEPT)
	ofUDP       = optionsAt(unix.SOL_UDP, unix.UDP_SEGMENT, unix.UDP_GRO, unix.UDP_NO_CHECK6_TX, unix.UDP_NO_CHECK6_RX, unix.UDP_ENCAP)
	// CRIU has these only for IPv4 sockets, but an IPv6 socket can serve IPv4 too.
	ofMapped = optionsAt(unix.SOL_IP, unix.IP_PKTINFO, unix.IP_TOS, unix.IP_TTL)
	// These concern only UDP and raw sockets.
	ofDatagrams = slices.Concat(optionsAt(unix.SOL_SOCKET, unix.SO_TXTIME, 82 /* SO_RCVPRIORITY */),
		optionsAt(unix.SOL_IP, unix.IP_RETOPTS, unix.IP_PASSSEC, unix.IP_CHECKSUM, unix.IP_RECVFRAGSIZE, unix.IP_RECVERR_RFC4884),
		optionsAt(unix.SOL_IPV6, unix.IPV6_2292PKTINFO, unix.IPV6_2292HOPLIMIT, unix.IPV6_RECVHOPOPTS, unix.IPV6_RECVRTHDR, unix.IPV6_RECVDSTOPTS,
			unix.IPV6_RECVFRAGSIZE, unix.IPV6_RECVERR_RFC4884, unix.IPV6_AUTOFLOWLABEL, unix.IPV6_CHECKSUM))
)

// OfCRIU returns the options that CRIU dumps and restores for a TCP connection, except the sizes of its buffers, its filter
// and its link (dump_socket_opts, dump_ip_opts and dump_tcp_opts in CRIU).
func OfCRIU(family int) []image.SocketOption {
	ip := optionsAt(unix.SOL_IP, unix.IP_FREEBIND, unix.IP_PKTINFO, unix.IP_TOS, unix.IP_TTL)
	if family == unix.AF_INET6 {
		ip = optionsAt(unix.SOL_IPV6, unix.IPV6_V6ONLY, unix.IPV6_FREEBIND, unix.IPV6_RECVPKTINFO)
	}
	return slices.Concat(ip,
		optionsAt(unix.SOL_SOCKET, unix.SO_PRIORITY, unix.SO_RCVLOWAT, unix.SO_MARK, unix.SO_SNDTIMEO, unix.SO_RCVTIMEO, unix.SO_REUSEADDR,
			unix.SO_REUSEPORT, unix.SO_DONTROUTE, unix.SO_NO_CHECK, unix.SO_BROADCAST, unix.SO_KEEPALIVE, unix.SO_OOBINLINE, unix.SO_LINGER),
		optionsAt(unix.SOL_TCP, unix.TCP_NODELAY, unix.TCP_CORK, unix.TCP_KEEPCNT, unix.TCP_KEEPIDLE, unix.TCP_KEEPINTVL))
}

// CopyForCRIU gives a new TCP socket all the options of another that CRIU dumps, except a filter.
func CopyForCRIU(to, from, family int) error {
	for read, force := range map[int]int{unix.SO_SNDBUF: unix.SO_SNDBUFFORCE, unix.SO_RCVBUF: unix.SO_RCVBUFFORCE} {
		size, err := unix.GetsockoptInt(from, unix.SOL_SOCKET, read)
		if err = errors.Join(err, unix.SetsockoptInt(to, unix.SOL_SOCKET, force, size/2)); err != nil { // the kernel doubles it
			return err
		}
	}
	return Set(to, Get(from, append(OfCRIU(family), optionsAt(unix.SOL_SOCKET, unix.SO_BUF_LOCK, unix.SO_BINDTOIFINDEX)...)))
}

// OfUnixEnd returns the options that give a new unix socket what CRIU would restore of this one, except a filter.
func OfUnixEnd(fd int) (all []image.SocketOption) {
	for _, names := range [][2]int{{unix.SO_SNDBUF, unix.SO_SNDBUFFORCE}, {unix.SO_RCVBUF, unix.SO_RCVBUFFORCE}} {
		size, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, names[0])  // every socket has these options
		half := binary.NativeEndian.AppendUint32(nil, uint32(size/2)) // the kernel doubles it
		all = append(all, image.SocketOption{Level: unix.SOL_SOCKET, Name: names[1], Value: half})
	}
	return append(all, Get(fd, optionsAt(unix.SOL_SOCKET, unix.SO_BUF_LOCK, unix.SO_PRIORITY, unix.SO_RCVLOWAT, unix.SO_MARK, unix.SO_SNDTIMEO,
		unix.SO_RCVTIMEO, unix.SO_REUSEADDR, unix.SO_PASSCRED, unix.SO_PASSSEC, unix.SO_DONTROUTE, unix.SO_NO_CHECK, unix.SO_BROADCAST,
		unix.SO_KEEPALIVE, unix.SO_OOBINLINE, unix.SO_LINGER))...)
}

// OfConnection returns all options that move with a TCP connection: those of OfCRIU, and those that Changed looks at.
func OfConnection(family int) []image.SocketOption {
	return append(OfCRIU(family), socketKind{family: family, protocol: unix.IPPROTO_TCP}.options()...)
}

func optionsAt(level int, names ...int) (all []image.SocketOption) {
	for _, name := range names {
		all = append(all, image.SocketOption{Level: level, Name: name})
	}
	return all
}

// socketKind decides which options a socket has, and their defaults.
type socketKind struct{ family, kind, protocol, listens int }

func kindOf(fd int) (k socketKind, err error) {
	for name, into := range map[int]*int{unix.SO_DOMAIN: &k.family, unix.SO_TYPE: &k.kind, unix.SO_PROTOCOL: &k.protocol, unix.SO_ACCEPTCONN: &k.listens} {
		if *into, err = unix.GetsockoptInt(fd, unix.SOL_SOCKET, name); err != nil {
			break
		}
	}
	return k, err
}

func (k socketKind) options() []image.SocketOption {
	all, known := map[int][]image.SocketOption{
		unix.AF_UNIX: ofUnix, unix.AF_INET: ofIPv4, unix.AF_INET6: slices.Concat(ofIPv4, ofMapped, ofIPv6),
	}[k.family]
	switch {
	case !known:
		return nil
	case k.protocol == unix.IPPROTO_TCP && k.listens != 0:
		return slices.Concat(ofAnySocket, all, ofTCP, ofListeners)
	case k.protocol == unix.IPPROTO_TCP:
		return slices.Concat(ofAnySocket, all, ofTCP)
	case k.protocol == unix.IPPROTO_UDP:
		return slices.Concat(ofAnySocket, all, ofDatagrams, ofUDP)
	case k.family != unix.AF_UNIX:
		return slices.Concat(ofAnySocket, all, ofDatagrams)
	}
	return slices.Concat(ofAnySocket, all)
}

// Defaults knows the options of new sockets in one network namespace.
type Defaults struct {
	socket func(family, kind, protocol int) (int, error)
	of     map[socketKind][]image.SocketOption
}

// NewDefaults returns the Defaults of the sockets that a function like socket(2) makes.
func NewDefaults(socket func(family, kind, protocol int) (int, error)) *Defaults {
	return &Defaults{socket, map[socketKind][]image.SocketOption{}}
}

// Changed returns the options that CRIU leaves out, and in which a socket differs from a new one. The others follow the
// target's settings. One of the options may be the owner: see OwnerIn.
func (d *Defaults) Changed(fd int) (all []image.SocketOption, err error) {
	k, err := kindOf(fd)
	if err != nil {
		return nil, err
	}
	if k.kind == unix.SOCK_STREAM && k.protocol == unix.IPPROTO_MPTCP { // it is restored as plain TCP
		k.protocol = unix.IPPROTO_TCP
	}
	if err := d.prepare(k); err != nil {
		return nil, err
	}
	if all, err = ownerOption(fd); err != nil {
		return nil, err
	}
	var buf [64]byte
	for _, o := range d.of[k] {
		if value, has := get(fd, o, &buf); has && !bytes.Equal(value, o.Value) {
			all = append(all, image.SocketOption{Level: o.Level, Name: o.Name, Value: bytes.Clone(value)})
		}
	}
	return all, nil
}

// PrepareConnection does the slow part of the first call of Changed for a TCP connection of an address family.
func (d *Defaults) PrepareConnection(family int) error {
	return d.prepare(socketKind{family: family, kind: unix.SOCK_STREAM, protocol: unix.IPPROTO_TCP})
}

func (d *Defaults) prepare(k socketKind) error {
	if _, known := d.of[k]; known {
		return nil
	}
	defaults, err := d.read(k)
	if err == nil {
		d.of[k] = defaults
	}
	return err
}

func (d *Defaults) read(k socketKind) ([]image.SocketOption, error) {
	options := k.options()
	if len(options) == 0 {
		return nil, nil
	}
	fd, err := d.socket(k.family, k.kind, k.protocol)
	if errors.Is(err, unix.EACCES) { // a ping socket, which only some groups may make
		fd, err = d.socket(k.family, unix.SOCK_DGRAM, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("make a socket to compare with: %w", err)
	}
	defer unix.Close(fd)
	return Get(fd, options), nil
}

// Get returns the values of those options that a socket has.
func Get(fd int, options []image.SocketOption) (all []image.SocketOption) {
	var buf [64]byte
	for _, o := range options {
		if value, has := get(fd, o, &buf); has {
			all = append(all, image.SocketOption{Level: o.Level, Name: o.Name, Value: bytes.Clone(value)})
		}
	}
	return all
}

func get(fd int, o image.SocketOption, buf *[64]byte) (value []byte, has bool) {
	size := uint32(len(buf))
	err := getsockopt(fd, o.Level, o.Name, buf[:], &size)
	return buf[:min(int(size), len(buf))], err == nil
}

func getsockopt(fd, level, name int, into []byte, size *uint32) error {
	_, _, e := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name),
		uintptr(unsafe.Pointer(unsafe.SliceData(into))), uintptr(unsafe.Pointer(size)), 0)
	if e != 0 {
		return e
	}
	return nil
}

// Set sets as many socket options as it can, and names those that it could not set.
func Set(fd int, options []image.SocketOption) (failed error) {
	for _, o := range options {
		if err := set(fd, o); err != nil {
			failed = errors.Join(failed, fmt.Errorf("option %d of level %d: %w", o.Name, o.Level, err))
		}
	}
	return failed
}

func set(fd int, o image.SocketOption) error {
	if owner, is := OwnerIn(o); is {
		return unix.Fchown(fd, owner.UID, owner.GID)
	}
	if o.Level != unix.SOL_IP || o.Name != unix.IP_TOS {
		return unix.SetsockoptString(fd, o.Level, o.Name, string(o.Value))
	}
	priority, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY) // IP_TOS changes it
	return errors.Join(err, unix.SetsockoptString(fd, o.Level, o.Name, string(o.Value)), unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, priority))
}
