package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"golang.org/x/sys/unix"
)

var sockets = []kind{
	{"TCP listener", func(d *rand.Rand) { listener(d, unix.AF_INET, forListeners) }},
	{"TCP listener for IPv6", func(d *rand.Rand) { listener(d, unix.AF_INET6, forListeners) }},
	{"TCP connection", func(d *rand.Rand) { connection(d, unix.AF_INET) }},
	{"TCP connection over IPv6", func(d *rand.Rand) { connection(d, unix.AF_INET6) }},
	{"UDP socket", func(d *rand.Rand) { bound(d, unix.AF_INET, unix.SOCK_DGRAM, forUDP) }},
	{"UDP socket for IPv6", func(d *rand.Rand) { bound(d, unix.AF_INET6, unix.SOCK_DGRAM, forUDP) }},
	{"pair of unix sockets", func(d *rand.Rand) {
		ends := got(unix.Socketpair(unix.AF_UNIX, oneOf(d, unix.SOCK_STREAM, unix.SOCK_DGRAM, unix.SOCK_SEQPACKET), 0))
		set(d, ends[1], forAll, forUnix) // CRIU cannot dump data that waits with credentials or a time stamp
		got(unix.Write(ends[1], make([]byte, 1+d.IntN(100))))
	}},
	{"unix listener", func(d *rand.Rand) {
		fd := got(unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0))
		must(errors.Join(unix.Bind(fd, &unix.SockaddrUnix{Name: oneOf(d, "socket", "@sundry")}), unix.Listen(fd, 1+d.IntN(50))))
	}},
}

// option is a socket option with a value that is not its default.
type option struct{ level, name, value int }

func options(level int, values map[int]int) (all []option) {
	for name, value := range values {
		all = append(all, option{level, name, value})
	}
	slices.SortFunc(all, func(a, b option) int { return a.name - b.name })
	return all
}

var (
	forAll = options(unix.SOL_SOCKET, map[int]int{
		unix.SO_KEEPALIVE: 1, unix.SO_SNDBUF: 50000, unix.SO_RCVBUF: 60000, unix.SO_PRIORITY: 3, unix.SO_MARK: 77, unix.SO_RCVLOWAT: 1,
		unix.SO_TIMESTAMPNS: 1, unix.SO_RXQ_OVFL: 1, unix.SO_MAX_PACING_RATE: 1 << 24, unix.SO_SELECT_ERR_QUEUE: 1,
	})
	forUnix = options(unix.SOL_SOCKET, map[int]int{unix.SO_PASSCRED: 1, unix.SO_PEEK_OFF: 0})
	forIP   = map[int][]option{
		unix.AF_INET: options(unix.SOL_IP, map[int]int{
			unix.IP_TOS: 0x10, unix.IP_TTL: 33, unix.IP_FREEBIND: 1, unix.IP_TRANSPARENT: 1, unix.IP_PKTINFO: 1, unix.IP_RECVERR: 1,
			unix.IP_RECVTOS: 1, unix.IP_RECVTTL: 1, unix.IP_RECVORIGDSTADDR: 1, unix.IP_MTU_DISCOVER: unix.IP_PMTUDISC_DO, unix.IP_MINTTL: 2,
		}),
		unix.AF_INET6: options(unix.SOL_IPV6, map[int]int{
			unix.IPV6_TCLASS: 0x20, unix.IPV6_UNICAST_HOPS: 44, unix.IPV6_FREEBIND: 1, unix.IPV6_RECVPKTINFO: 1, unix.IPV6_RECVERR: 1,
			unix.IPV6_RECVTCLASS: 1, unix.IPV6_RECVHOPLIMIT: 1, unix.IPV6_MTU_DISCOVER: unix.IPV6_PMTUDISC_DO, unix.IPV6_DONTFRAG: 1,
			unix.IPV6_MINHOPCOUNT: 2, unix.IPV6_V6ONLY: 1,
		}),
	}
	forTCP = options(unix.SOL_TCP, map[int]int{
		unix.TCP_NODELAY: 1, unix.TCP_KEEPIDLE: 600, unix.TCP_KEEPINTVL: 30, unix.TCP_KEEPCNT: 4, unix.TCP_USER_TIMEOUT: 900000,
		unix.TCP_NOTSENT_LOWAT: 16384, unix.TCP_SYNCNT: 3, unix.TCP_LINGER2: 20, unix.TCP_THIN_LINEAR_TIMEOUTS: 1, unix.TCP_INQ: 1,
	})
	forListeners = slices.Concat(forTCP, options(unix.SOL_TCP, map[int]int{unix.TCP_DEFER_ACCEPT: 5, unix.TCP_FASTOPEN: 16, unix.TCP_MAXSEG: 1200}),
		options(unix.SOL_SOCKET, map[int]int{unix.SO_REUSEADDR: 1, unix.SO_REUSEPORT: 1}))
	forUDP = slices.Concat(options(unix.SOL_UDP, map[int]int{unix.UDP_GRO: 1, unix.UDP_SEGMENT: 1200}),
		options(unix.SOL_SOCKET, map[int]int{unix.SO_BROADCAST: 1}))
)

// set sets three quarters of the options.
func set(d *rand.Rand, fd int, lists ...[]option) {
	for _, o := range slices.Concat(lists...) {
		if d.IntN(4) > 0 {
			if err := unix.SetsockoptInt(fd, o.level, o.name, o.value); err != nil {
				must(fmt.Errorf("%+v: %w", o, err))
			}
		}
	}
}

// bound returns a socket on a free port of the loopback address.
func bound(d *rand.Rand, family, kind int, more []option) int {
	fd := got(unix.Socket(family, kind, 0))
	set(d, fd, forAll, forIP[family], more)
	var at unix.Sockaddr = &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}
	if family == unix.AF_INET6 {
		at = &unix.SockaddrInet6{Addr: [16]byte{15: 1}}
	}
	must(unix.Bind(fd, at))
	return fd
}

func listener(d *rand.Rand, family int, more []option) int {
	fd := bound(d, family, unix.SOCK_STREAM, more)
	must(errors.Join(unix.SetsockoptString(fd, unix.SOL_TCP, unix.TCP_CONGESTION, "reno"), unix.Listen(fd, 1+d.IntN(100))))
	return fd
}

func connection(d *rand.Rand, family int) {
	server, client := listener(d, family, forTCP), bound(d, family, unix.SOCK_STREAM, forTCP)
	must(unix.Connect(client, got(unix.Getsockname(server))))
	_, _, err := unix.Accept(server)
	must(err)
	got(unix.Write(client, make([]byte, 1+d.IntN(1000))))
}
