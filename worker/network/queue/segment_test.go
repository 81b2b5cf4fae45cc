package queue

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/testenv/testwait"
	"drover/worker/network"
)

// lan is a client, and two hosts that have one address. The target's is fenced.
type lan struct {
	t              *testing.T
	client         string
	source, target Place
}

func (l *lan) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// eachAddress runs a test for a workload's own address and for one that its host holds, in IPv4 and in IPv6.
func eachAddress(t *testing.T, test func(*lan)) {
	for family, subnet := range map[string]string{"IPv4": "10.9.0.%d/24", "IPv6": "fd09::%d/64"} {
		for name, own := range map[string]bool{"own": true, "held": false} {
			t.Run(name+" "+family, func(t *testing.T) {
				t.Parallel()
				test(newLAN(t, subnet, own))
			})
		}
	}
}

func newLAN(t *testing.T, subnet string, own bool) *lan {
	l := &lan{t: t}
	hub, address := l.namespace(), netip.MustParsePrefix(fmt.Sprintf(subnet, 50))
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "br0", Flags: net.FlagUp}}
	l.check(network.Within(hub, func() error { return netlink.LinkAdd(bridge) }))
	host := func(n int) string {
		path := l.namespace()
		ns, err := os.Open(path)
		l.check(err)
		defer ns.Close()
		port := netlink.LinkAttrs{Name: fmt.Sprint("p", n), Flags: net.FlagUp, MasterIndex: bridge.Index}
		l.check(network.Within(hub, func() error {
			return netlink.LinkAdd(&netlink.Veth{LinkAttrs: port, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns.Fd())})
		}))
		l.check(network.Within(path, func() error { return errors.Join(netlink.LinkSetUp(named("lo")), netlink.LinkSetUp(named("eth0"))) }))
		l.addAddress(path, fmt.Sprintf(subnet, n))
		return path
	}
	place := func(n int, fenced bool) Place {
		at := Place{Addr: address.Addr(), NetNS: host(n), Own: own}
		if own {
			path := filepath.Join(t.TempDir(), "netns")
			t.Cleanup(func() { l.check(network.Delete(context.Background(), path)) })
			l.check(network.Within(at.NetNS, func() error {
				return network.Create(t.Context(), path, network.Config{Address: address, Fenced: fenced})
			}))
			at.NetNS = path
			return at
		}
		if fenced {
			l.do(at, network.Fence)
		}
		l.check(network.Within(at.NetNS, func() error { return network.HoldAddress(t.Context(), "", address) }))
		return at
	}
	l.client, l.source, l.target = host(1), place(2, false), place(3, true)
	return l
}

// namespace returns the path of a new network namespace.
func (l *lan) namespace() (path string) {
	made := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		err := unix.Unshare(unix.CLONE_NEWNET)
		if err == nil {
			var ns *os.File
			ns, err = os.Open("/proc/thread-self/ns/net")
			l.t.Cleanup(func() { ns.Close() })
			path = fmt.Sprintf("/proc/self/fd/%d", ns.Fd())
		}
		made <- err
	}()
	l.check(<-made)
	return path
}

func named(name string) netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Name: name}}
}

func (l *lan) addAddress(netns, prefix string) {
	a, err := netlink.ParseAddr(prefix)
	l.check(err)
	a.Flags = unix.IFA_F_NODAD
	l.check(network.Within(netns, func() error { return netlink.AddrAdd(named("eth0"), a) }))
}

// drop adds a firewall that drops the packets which match.
func (l *lan) drop(netns string, hook *nftables.ChainHook, matches ...nft.Part) {
	l.check(network.Within(netns, func() error {
		c := &nftables.Conn{}
		t := c.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "firewall"})
		chain := c.AddChain(&nftables.Chain{Table: t, Name: "filter", Hooknum: hook, Priority: nftables.ChainPriorityFilter})
		for _, match := range matches {
			c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(match, nft.Drop)})
		}
		return c.Flush()
	}))
}

// contents names the links and tables of a namespace, apart from fences.
func (l *lan) contents(netns string) (names []string) {
	l.check(network.Within(netns, func() error {
		links, unlisted := net.Interfaces()
		for _, link := range links {
			names = append(names, link.Name)
		}
		tables, err := new(nftables.Conn).ListTables()
		for _, t := range tables {
			if !strings.HasPrefix(t.Name, "drover-fence-") {
				names = append(names, t.Name)
			}
		}
		return errors.Join(unlisted, err)
	}))
	return names
}

// do calls a function of package network as the address's worker would.
func (l *lan) do(at Place, f func(context.Context, string, netip.Addr) error) {
	l.t.Helper()
	if at.Own {
		l.check(f(l.t.Context(), at.NetNS, at.Addr))
	} else {
		l.check(network.Within(at.NetNS, func() error { return f(l.t.Context(), "", at.Addr) }))
	}
}

// queue opens a queue on the source.
func (l *lan) queue() *Queue {
	q, err := Open(l.source, slog.New(slog.NewTextHandler(l.t.Output(), nil)))
	l.check(err)
	l.t.Cleanup(q.Close)
	return q
}

// await waits until a queue has n packets of a kind, or more.
func (l *lan) await(q *Queue, k kind, n int) {
	l.t.Helper()
	testwait.Until(l.t, fmt.Sprint(n, " packets wait"), func() bool { return count(q, k) >= n })
}

func count(q *Queue, k kind) (n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range q.waiting.packets {
		if p.kind()&k != 0 {
			n++
		}
	}
	return n
}

// server is the sockets of a copy of the workload.
type server struct {
	*net.TCPListener
	datagrams *net.UDPConn
}

func (l *lan) port() netip.AddrPort { return netip.AddrPortFrom(l.source.Addr, 7000) }

func (l *lan) serve(at Place) (s server) {
	l.check(network.Within(at.NetNS, func() (err error) {
		if s.TCPListener, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(l.port())); err == nil {
			s.datagrams, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(l.port()))
		}
		return err
	}))
	l.t.Cleanup(func() { s.Close(); s.datagrams.Close() })
	raw, err := s.datagrams.SyscallConn()
	l.check(err)
	l.check(raw.Control(func(fd uintptr) {
		l.check(unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 4*maxBytes))
	}))
	s.SetDeadline(time.Now().Add(testwait.Limit))
	s.datagrams.SetDeadline(time.Now().Add(testwait.Limit))
	return s
}

func (l *lan) dial(protocol string) (c net.Conn) {
	l.check(network.Within(l.client, func() (err error) {
		c, err = net.DialTimeout(protocol, l.port().String(), testwait.Limit)
		return err
	}))
	l.t.Cleanup(func() { c.Close() })
	return c
}

// request begins a connection, and does not wait for it.
func (l *lan) request() {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: l.source.Addr.As16(), Port: 7000})
	if l.source.Addr.Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: l.source.Addr.As4(), Port: 7000}
	}
	l.check(network.Within(l.client, func() error {
		fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		l.t.Cleanup(func() { unix.Close(fd) })
		unix.Connect(fd, to)
		return err
	}))
}

// noRetransmissions lets the client send only bare acknowledgements of TCP from now on.
func (l *lan) noRetransmissions() {
	long := nft.Part{nft.LoadMeta(expr.MetaKeyLEN, 1), &expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 4, Size: 4}}
	l.drop(l.client, nftables.ChainHookOutput, nft.IsSYN, slices.Concat(nft.IsTCP, long, nft.Part{nft.Compare(expr.CmpOpGt, rawnl.BE32(100))}))
}

// numbered is a client's datagrams, which carry the numbers from 0 on.
type numbered struct {
	*lan
	net.Conn
	sent, received uint32
}

// numbered returns a client that knows where the source is.
func (l *lan) numbered(s server) *numbered {
	n := &numbered{lan: l, Conn: l.dial("udp")}
	n.send(1, 8)
	n.expect(s)
	return n
}

func (n *numbered) send(count, size int) {
	for b := make([]byte, size); count > 0; count, n.sent = count-1, n.sent+1 {
		binary.BigEndian.PutUint32(b, n.sent)
		_, err := n.Write(b)
		n.check(err)
	}
}

func (n *numbered) next(s server) uint32 {
	n.t.Helper()
	var b [4]byte
	_, err := s.datagrams.Read(b[:])
	n.check(err)
	return binary.BigEndian.Uint32(b[:])
}

// expect fails the test unless the next datagrams of a server are all that have not arrived yet, in their order.
func (n *numbered) expect(s server) {
	n.t.Helper()
	for ; n.received < n.sent; n.received++ {
		if got := n.next(s); got != n.received {
			n.t.Fatalf("datagram %d has arrived in place of %d", got, n.received)
		}
	}
}

// nothingArrived fails the test if a server has a datagram to read.
func (l *lan) nothingArrived(s server) {
	l.t.Helper()
	raw, err := s.datagrams.SyscallConn()
	l.check(err)
	l.check(raw.Control(func(fd uintptr) {
		if n, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ); n > 0 || err != nil {
			l.t.Errorf("a datagram of %d bytes has arrived: %v", n, err)
		}
	}))
}
