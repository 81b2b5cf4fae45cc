package firewall

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/worker/network"
)

// The oracle of these tests is the kernel: real clients connect to real sockets, through rules that nft and iptables have written.

// site is two hosts with two links each, and a machine that has the addresses of many clients.
type site struct {
	t              *testing.T
	client         *host.Host
	source, target *server
	sourcePort     int
}

// server is a host that listens at all servedPorts.
type server struct {
	*host.Host
	number  int // the last part of its addresses
	sockets map[Port]int
}

// caller is a client's address, and the link by which it arrives.
type caller struct {
	addr netip.Addr
	link int
}

var (
	servedPorts = []Port{{80, false}, {5432, false}, {53, true}}
	callers     = []caller{
		{at("10.77.0.100"), 0}, {at("10.77.0.101"), 0}, {at("10.77.0.200"), 0}, {at("192.0.2.1"), 0}, {at("192.0.2.200"), 0}, {at("10.78.0.100"), 1},
		{at("fd77::100"), 0}, {at("fd77::200"), 0}, {at("2001:db8::1"), 0}, {at("2001:db8:1::1"), 0}, {at("fd78::100"), 1},
	}
	serviceAt4, serviceAt6 = at("10.77.0.50"), at("fd77::50")
)

func at(address string) netip.Addr { return netip.MustParseAddr(address) }

func must(t interface{ Fatal(...any) }, err error) {
	if err != nil {
		t.Fatal(err)
	}
}

const secondLink = `sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv6.conf.default.accept_dad=0
ip link add eth1 link eth0 type macvlan mode bridge; ip link set eth1 up
`

func newSite(t *testing.T) *site {
	bed := hosttest.Bed(t)
	s := &site{t: t, client: hosttest.Host(t, bed, "client"), sourcePort: 2000}
	script := "ip -4 address flush dev eth0\n" + secondLink
	for _, c := range callers {
		script += addAddress(c.addr, c.link)
	}
	s.source, s.target = s.newServer(hosttest.Host(t, bed, "source"), 2), s.newServer(hosttest.Host(t, bed, "target"), 3)
	for _, h := range []*server{s.source, s.target} {
		for link := range 2 {
			for _, v6 := range []bool{false, true} {
				ip := map[bool]string{false: "ip -4", true: "ip -6"}[v6]
				script += fmt.Sprintf("%s rule add fwmark %d lookup %[2]d; %[1]s route add default via %[3]s table %[2]d\n", ip, h.mark(link), h.address(link, v6))
				script += fmt.Sprintf("ip neigh replace %s lladdr %s dev eth%d\n", h.address(link, v6), macOf(t, h.Host, link), link)
			}
		}
	}
	shell(t, s.client, script)
	for _, h := range []*server{s.source, s.target} { // drawn rules may drop neighbour discovery
		script := ""
		for _, c := range callers {
			script += fmt.Sprintf("ip neigh replace %s lladdr %s dev eth%d\n", c.addr, macOf(t, s.client, c.link), c.link)
		}
		shell(t, h.Host, script)
	}
	return s
}

func macOf(t *testing.T, h *host.Host, link int) (mac string) {
	within(t, h, func() error {
		read, err := Read(nil)
		mac = read.linkNamed(fmt.Sprint("eth", link)).mac.String()
		return err
	})
	return mac
}

func addAddress(a netip.Addr, link int) string {
	if a.Is4() {
		return fmt.Sprintf("ip address add %s/24 dev eth%d\n", a, link)
	}
	return fmt.Sprintf("ip address add %s/64 dev eth%d nodad\n", a, link)
}

func (s *site) newServer(on *host.Host, number int) *server {
	h := &server{Host: on, number: number, sockets: map[Port]int{}}
	script := "ip -4 address flush dev eth0\n" + secondLink
	for link := range 2 {
		script += addAddress(h.address(link, false), link) + addAddress(h.address(link, true), link)
	}
	shell(s.t, on, script+"ip route add default via 10.77.0.100; ip route add default via fd77::100")
	for _, p := range servedPorts {
		within(s.t, on, func() error {
			fd, err := socket(true, p)
			s.t.Cleanup(func() { unix.Close(fd) })
			h.sockets[p], err = fd, errors.Join(err, unix.Bind(fd, &unix.SockaddrInet6{Port: int(p.Number)}))
			if p.UDP {
				return err
			}
			return errors.Join(err, unix.Listen(fd, 1024))
		})
	}
	return h
}

func (h *server) mark(link int) int { return 10*h.number + link }

func (h *server) address(link int, v6 bool) netip.Addr {
	if v6 {
		return at(fmt.Sprintf("fd7%d::%d", 7+link, h.number))
	}
	return at(fmt.Sprintf("10.7%d.0.%d", 7+link, h.number))
}

func shell(t interface{ Fatal(...any) }, h *host.Host, script string) {
	if said, err := h.Run(context.Background(), "sh", "-ec", script); err != nil {
		t.Fatal(said, err)
	}
}

func within(t interface{ Fatal(...any) }, h *host.Host, f func() error) {
	must(t, network.Within(fmt.Sprintf("/proc/%d/ns/net", h.Pid()), f))
}

func socket(v6 bool, p Port) (int, error) {
	family, kind := map[bool]int{false: unix.AF_INET, true: unix.AF_INET6}[v6], map[bool]int{false: unix.SOCK_STREAM, true: unix.SOCK_DGRAM}[p.UDP]
	fd, err := unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	return fd, errors.Join(err, unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}))
}

func sockaddr(a netip.Addr, port int) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4(), Port: port}
	}
	return &unix.SockaddrInet6{Addr: a.As16(), Port: port}
}

// attempt is a client that asks for a port, at the service's address or else at the host's.
type attempt struct {
	caller
	port      Port
	atService netip.Addr
}

func (a attempt) door() Door {
	return Door{Port: a.port.Number, UDP: a.port.UDP, V6: a.addr.Is6(), Address: a.atService}
}

func (a attempt) String() string {
	return fmt.Sprintf("%s to %s at %v", a.addr, a.port, map[bool]any{false: "the host", true: a.atService}[a.atService.IsValid()])
}

func attemptsAt(service netip.Addr) (all []attempt) {
	for _, c := range callers {
		for _, p := range servedPorts {
			all = append(all, attempt{caller: c, port: p})
			if service.IsValid() && service.Is6() == c.addr.Is6() {
				all = append(all, attempt{c, p, service})
			}
		}
	}
	return all
}

// reached returns the attempts whose connection a host's listener accepts, or whose datagram it gets. The kernel has usually
// handled a packet when its system call returns, so this waits only while one that is expected has not arrived.
func (s *site) reached(h *server, all []attempt, isExpected func(attempt) bool) map[attempt]bool {
	from, got := map[int]attempt{}, map[attempt]bool{}
	var opened []int
	defer func() {
		for _, fd := range opened {
			unix.Close(fd)
		}
	}()
	within(s.t, s.client, func() error {
		for _, a := range all {
			s.sourcePort = 2000 + (s.sourcePort-1999)%60000
			from[s.sourcePort] = a
			fd, err := socket(a.addr.Is6(), a.port)
			opened = append(opened, fd)
			to := h.address(a.link, a.addr.Is6())
			if a.atService.IsValid() {
				to = a.atService
			}
			if err = errors.Join(err, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, h.mark(a.link)), unix.Bind(fd, sockaddr(a.addr, s.sourcePort))); err != nil {
				return err
			}
			if err = unix.Connect(fd, sockaddr(to, int(a.port.Number))); a.port.UDP && err == nil {
				_, err = unix.Write(fd, []byte("?"))
			}
			if err != nil && !errors.Is(err, unix.EINPROGRESS) {
				return os.NewSyscallError(a.String(), err)
			}
		}
		return nil
	})
	const patience = 5 * time.Second // a missing packet is a failure, unless the machine stalls this long
	for began := time.Now(); ; {
		for _, port := range h.take() {
			if a, ok := from[port]; ok {
				got[a] = true
			}
		}
		isComplete := true
		for _, a := range all {
			isComplete = isComplete && (got[a] || !isExpected(a))
		}
		if isComplete || time.Since(began) > patience { // see above
			return got
		}
		_, _ = unix.Poll(nil, 10)
	}
}

// take returns the source ports of the connections and datagrams that wait at a host's sockets.
func (h *server) take() (ports []int) {
	for p, fd := range h.sockets {
		for {
			var peer unix.Sockaddr
			var err error
			var conn int
			if p.UDP {
				_, peer, err = unix.Recvfrom(fd, make([]byte, 16), 0)
			} else if conn, peer, err = unix.Accept4(fd, unix.SOCK_CLOEXEC); err == nil {
				unix.Close(conn)
			}
			if err != nil {
				break
			}
			ports = append(ports, peer.(*unix.SockaddrInet6).Port)
		}
	}
	return ports
}

const clearRules = `nft flush ruleset
for t in iptables ip6tables; do printf '*filter\n:INPUT ACCEPT\n:OUTPUT ACCEPT\nCOMMIT\n' | $t-legacy-restore; done
`

// set replaces a host's rules by those of a script, and gives it the service's address if that is valid.
func (s *site) set(h *server, service netip.Addr, rules string) {
	script := fmt.Sprintf("ip address flush to %s; ip address flush to %s\n", serviceAt4, serviceAt6)
	if service.IsValid() {
		script += addAddress(service, 0)
	}
	shell(s.t, h.Host, script+clearRules+rules)
	within(s.t, h.Host, func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }) // source ports come round again
}

func serviceAt(address netip.Addr) Service {
	s := Service{Address: address}
	for _, p := range servedPorts {
		s.Listeners = append(s.Listeners, Listener{At: netip.AddrPortFrom(netip.IPv6Unspecified(), p.Number), UDP: p.UDP})
	}
	return s
}

func (s *site) read(h *server) (read *Host) {
	within(s.t, h.Host, func() (err error) {
		read, err = Read(nil)
		return err
	})
	return read
}
