package hostaddress

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/internal/wait"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const (
	own, spare   = "10.77.0.12", "10.77.0.99" // of alpha
	own6, spare6 = "fd77::12", "fd77::99"
	client       = "10.77.0.40"

	web, mail, six = own + ":7001", own + ":7002", "[" + own6 + "]:7003"
	// units are two servers that listen at one address alone, and one that listens at all.
	units = `for service in web=` + web + ` mail=:7002 'six=` + six + `'; do
		printf '[Unit]\nWants=network-online.target\nAfter=network-online.target\n[Service]\nExecStart=/usr/local/bin/traffic -listen %s\n' \
			"${service#*=}" >/etc/systemd/system/${service%=*}.service
		printf '[Install]\nWantedBy=multi-user.target\n' >>/etc/systemd/system/${service%=*}.service
	done; systemctl daemon-reload`

	withoutUdev = `mkdir -p /etc/systemd/system/$unit.service.d
printf '[Service]\nBindReadOnlyPaths=/sys\n' >/etc/systemd/system/$unit.service.d/udev.conf; systemctl daemon-reload
`
	loseCarrier = "ip link set eth0 down; ip link set eth0 up"
)

// manager is a manager of the network, and what an administrator types.
type manager struct {
	extras []string
	// setUp configures the addresses 10.77.0.$n and fd77::$n, a default route, and a route with a source.
	setUp string
	// gentle must not take an address away. rough takes the link down.
	gentle, rough []string
}

var ifupdown = manager{
	extras: []string{"ifupdown"},
	setUp: `cat >/etc/network/interfaces.d/lan <<END
auto eth0
iface eth0 inet static
	address 10.77.0.$n
	netmask 255.255.255.0
	gateway 10.77.0.1
	dns-nameservers 10.77.0.$n
	up ip route add 10.99.0.0/16 via 10.77.0.1 src 10.77.0.$n
iface eth0 inet6 static
	address fd77::$n/64
END
ifup eth0`,
	rough: []string{"systemctl restart networking", "ifdown eth0; ifup eth0"},
}

var networkd = manager{
	setUp: "unit=systemd-networkd\n" + withoutUdev + `cd /etc/systemd/network; mkdir lan.network.d
printf '[Match]\nName=eth0\n[Network]\nAddress=10.77.0.%s/24\nGateway=10.77.0.1\nIPv6AcceptRA=no\n' $n >lan.network
printf '[Address]\nAddress=fd77::%s/64\n[Route]\nDestination=10.99.0.0/16\nGateway=10.77.0.1\nPreferredSource=10.77.0.%s\n' $n $n >lan.network.d/more.conf
systemctl -q enable --now systemd-networkd`,
	gentle: []string{"touch /etc/systemd/network/lan.network; networkctl reload", "networkctl reconfigure eth0", "systemctl restart systemd-networkd"},
	rough:  []string{loseCarrier},
}

var networkManager = manager{
	extras: []string{"network-manager"},
	setUp: "unit=NetworkManager\n" + withoutUdev + `systemctl restart NetworkManager
nmcli connection add type ethernet ifname eth0 con-name lan ipv4.method manual ipv4.addresses 10.77.0.$n/24 ipv4.gateway 10.77.0.1 \
	ipv4.routes "10.99.0.0/16 10.77.0.1 src=10.77.0.$n" ipv6.method manual ipv6.addresses fd77::$n/64
nmcli connection up lan`,
	gentle: []string{"nmcli connection reload", "systemctl reload NetworkManager", "systemctl restart NetworkManager; nm-online -sq"},
	rough:  []string{"nmcli device reapply eth0", "nmcli connection up lan", loseCarrier},
}

// site is a cluster whose host alpha serves a client at its own addresses.
type site struct {
	*fixture.Cluster
	silence *sync.RWMutex // while it is locked, talk sends nothing
}

func newSite(t *testing.T, m manager) site {
	s := site{fixture.New(t, cluster.Options{Systemd: true, WithOn: map[string][]string{"alpha": m.extras, "beta": m.extras}}), new(sync.RWMutex)}
	s.AddClient(t, client+"/24")
	fixture.Sh(t, s.Client, "ip address add fd77::40/64 dev eth0 nodad")
	s.Install(t, "./testenv/victims/traffic")
	for i, w := range s.Workers {
		w.Options.Address = ""
		fixture.Sh(t, w.Host, fmt.Sprintf("n=%d\nip address flush dev eth0 scope global\n%s\n%s", 12+i, m.setUp, units))
		fixture.AwaitSh(t, w.Host, "the addresses are ready", `ip -6 address show dev eth0 -tentative | grep fd77; ip route | grep 10.99`)
	}
	fixture.Sh(t, s.Alpha.Host, "systemctl -q enable --now web mail six")
	s.AwaitWell(t, time.Now())
	return s
}

func (s site) do(t *testing.T, line string) string {
	t.Helper()
	a := s.Ask(t, strings.Fields(line)...)
	if t.Logf("drover %s\n%s%s", line, a.Complaint, a.Out); a.Code != 0 {
		t.FailNow()
	}
	return a.Complaint + a.Out
}

// configuration returns the files that may change, with their owners and modes.
func configuration(t *testing.T, m *cluster.Member) string {
	t.Helper()
	return fixture.Sh(t, m.Host, `find /etc/network /etc/systemd/network /etc/NetworkManager /etc/drover /etc/hosts -type f 2>/dev/null |
		sort | while read -r f; do stat -c '%n %U:%G %a' "$f"; cat "$f"; done`)
}

// awaitAddresses waits until a host has just these addresses, makes its connections from the first two, and has its routes.
func awaitAddresses(t *testing.T, m *cluster.Member, from, from6 string, others ...string) {
	t.Helper()
	fixture.AwaitSh(t, m.Host, fmt.Sprint(m.Name, " has ", from, " and ", from6, ", and holds ", others), fmt.Sprintf(`
		ip -o address; ip route
		test "$(ip -o address | awk '$4 ~ /^(10\.77|fd77)/ { sub("/.*", "", $4); print $4 }' | sort)" = "$(printf '%%s\n' %[1]s %[2]s %[3]s | sort)"
		for to in 10.77.0.40 10.99.0.1 192.0.2.1; do ip route get $to | grep 'src %[1]s '; done
		ip route | grep '^10.99.0.0/16 .*src %[1]s'
		ip route get fd77::40 | grep 'src %[2]s '`, from, from6, strings.Join(others, " ")))
}

// awaitServed waits until new clients are answered at all addresses.
func (s site) awaitServed(t *testing.T) {
	t.Helper()
	for _, at := range []string{web, mail, six} {
		conn := fixture.Dial(t, s.Client, at)
		fixture.Check(t, conn.SetDeadline(time.Now().Add(hosttest.Patience)))
		fmt.Fprintln(conn, "who")
		if said, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(said, "40") {
			t.Fatalf("%s says %q: %v", at, said, err)
		}
		conn.Close()
	}
}

func (s site) reboot(t *testing.T, m *cluster.Member) {
	t.Helper()
	fixture.Check(t, m.Kill(t.Context()))
	since := time.Now()
	fixture.Check(t, m.PowerOn(t.Context()))
	s.AwaitWell(t, since)
}

// talk keeps a connection to each server busy, and one that mail has opened. The returned function ends that, and fails the
// test if one has broken.
func (s site) talk(t *testing.T, withOutgoing bool) (end func()) {
	t.Helper()
	conns := s.echoing(t, web, mail, six)
	if withOutgoing {
		l, err := s.Client.Listen(t.Context(), "tcp", client+":0")
		fixture.Check(t, err)
		defer l.Close()
		order := fixture.Dial(t, s.Client, mail)
		defer order.Close()
		fmt.Fprintln(order, "call", l.Addr())
		conns["the client"], err = l.Accept()
		fixture.Check(t, err)
	}
	return s.keepBusy(t, conns)
}

// echoing returns a connection to each of some servers, on which it echoes.
func (s site) echoing(t *testing.T, servers ...string) map[string]net.Conn {
	t.Helper()
	conns := map[string]net.Conn{}
	for _, at := range servers {
		conns[at] = fixture.Dial(t, s.Client, at)
		fmt.Fprintln(conns[at], "echo")
	}
	return conns
}

func (s site) keepBusy(t *testing.T, conns map[string]net.Conn) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var talks sync.WaitGroup
	for at, conn := range conns {
		talks.Go(func() {
			defer conn.Close()
			longest, err := s.echoUntil(ctx, conn)
			if t.Logf("the longest answer on the connection to %s took %s", at, longest.Round(time.Millisecond)); err != nil {
				t.Errorf("the connection to %s: %v", at, err)
			}
		})
	}
	end = func() { cancel(); talks.Wait() }
	t.Cleanup(end)
	return end
}

// echoUntil has lines echoed, the last one after ctx is done.
func (s site) echoUntil(ctx context.Context, conn net.Conn) (longest time.Duration, err error) {
	for n, goesOn := 0, true; goesOn && err == nil; n++ {
		goesOn = wait.Sleep(ctx, 20*time.Millisecond)
		s.silence.RLock()
		began := time.Now()
		err = echo(conn, fmt.Sprintln(n))
		longest = max(longest, time.Since(began))
		s.silence.RUnlock()
	}
	return longest, err
}

func echo(conn net.Conn, line string) error {
	if err := conn.SetDeadline(time.Now().Add(hosttest.Patience / 2)); err != nil {
		return err
	}
	if _, err := fmt.Fprint(conn, line); err != nil {
		return err
	}
	if got, err := bufio.NewReader(conn).ReadString('\n'); got != line {
		return fmt.Errorf("%q came back as %q: %w", line, got, err)
	}
	return nil
}
