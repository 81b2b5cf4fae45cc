package criu

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/image"
)

// Options that CRIU neither dumps nor restores, by level. Some are newer than golang.org/x/sys.
var (
	ofAnySocket = optionsAt(unix.SOL_SOCKET, unix.SO_TIMESTAMP, unix.SO_TIMESTAMPNS, unix.SO_TIMESTAMP_NEW, unix.SO_TIMESTAMPNS_NEW,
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
	ofUDP       = optionsAt(unix.SOL_UDP, unix.UDP_SEGMENT, unix.UDP_GRO, unix.UDP_NO_CHECK6_TX, unix.UDP_NO_CHECK6_RX)
)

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
		unix.AF_UNIX: ofUnix, unix.AF_INET: ofIPv4, unix.AF_INET6: slices.Concat(ofIPv4, ofIPv6),
	}[k.family]
	switch {
	case !known:
		return nil
	case k.protocol == unix.IPPROTO_TCP && k.listens != 0:
		return slices.Concat(ofAnySocket, all, ofTCP, ofListeners)
	case k.protocol == unix.IPPROTO_TCP:
		return slices.Concat(ofAnySocket, all, ofTCP)
	case k.protocol == unix.IPPROTO_UDP:
		return slices.Concat(ofAnySocket, all, ofUDP)
	}
	return slices.Concat(ofAnySocket, all)
}

// socketDefaults knows the options of new sockets in the network namespace of a process.
type socketDefaults struct {
	pid int
	of  map[socketKind][]image.SocketOption
}

// changed returns the options in which a socket differs from a new one. The others follow the target's settings.
func (d *socketDefaults) changed(fd int) (all []image.SocketOption, err error) {
	k, err := kindOf(fd)
	if err != nil {
		return nil, err
	}
	defaults, known := d.of[k]
	if !known {
		if defaults, err = d.read(k); err != nil {
			return nil, err
		}
		d.of[k] = defaults
	}
	var buf [64]byte
	for _, o := range defaults {
		if value, has := getOption(fd, o, &buf); has && !bytes.Equal(value, o.Value) {
			all = append(all, image.SocketOption{Level: o.Level, Name: o.Name, Value: bytes.Clone(value)})
		}
	}
	return all, nil
}

func (d *socketDefaults) read(k socketKind) (all []image.SocketOption, err error) {
	options := k.options()
	if len(options) == 0 {
		return nil, nil
	}
	fd, err := socketBeside(d.pid, k)
	if errors.Is(err, unix.EACCES) { // a ping socket, which only some groups may make
		fd, err = socketBeside(d.pid, socketKind{family: k.family, kind: unix.SOCK_DGRAM})
	}
	if err != nil {
		return nil, fmt.Errorf("make a socket to compare with: %w", err)
	}
	defer unix.Close(fd)
	var buf [64]byte
	for _, o := range options {
		if value, has := getOption(fd, o, &buf); has {
			all = append(all, image.SocketOption{Level: o.Level, Name: o.Name, Value: bytes.Clone(value)})
		}
	}
	return all, nil
}

// socketBeside makes a socket in the network namespace of a process.
func socketBeside(pid int, k socketKind) (fd int, err error) {
	theirs, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", pid))
	if err != nil {
		return -1, err
	}
	defer theirs.Close()
	err = inNetwork(theirs, func() (err error) {
		fd, err = unix.Socket(k.family, k.kind|unix.SOCK_CLOEXEC, k.protocol)
		return err
	})
	return fd, err
}

func getOption(fd int, o image.SocketOption, buf *[64]byte) (value []byte, has bool) {
	size := uint32(len(buf))
	_, _, e := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), uintptr(o.Level), uintptr(o.Name), uintptr(unsafe.Pointer(buf)), uintptr(unsafe.Pointer(&size)), 0)
	return buf[:min(int(size), len(buf))], e == 0
}

// setOptions sets as many socket options as it can, and names those that it could not set.
func setOptions(fd int, options []image.SocketOption) (failed error) {
	for _, o := range options {
		if err := unix.SetsockoptString(fd, o.Level, o.Name, string(o.Value)); err != nil {
			failed = errors.Join(failed, fmt.Errorf("option %d of level %d: %w", o.Name, o.Level, err))
		}
	}
	return failed
}
