package networks

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const hook = "/usr/local/bin/announce"

// provider is a model of a cloud: some time after a claim, its router sends an address to the host that has claimed it.
type provider struct {
	*site
	delay time.Duration

	mu     sync.Mutex
	routes map[string]string // hosts by address
	down   bool
}

// newProvider returns a site whose workers have a hook, and the network vpc.
func newProvider(t testing.TB, o cluster.Options, delay time.Duration) *provider {
	t.Helper()
	if !o.Systemd {
		o.Args = []string{"--announce-hook", hook}
	}
	p := &provider{site: newSite(t, o), delay: delay, routes: map[string]string{}}
	l, err := p.Router.Listen(t.Context(), "tcp", "10.77.0.1:8000")
	fixture.Check(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			line, _ := bufio.NewReader(c).ReadString('\n')
			caller, _, _ := net.SplitHostPort(c.RemoteAddr().String())
			verb, address, _ := strings.Cut(strings.TrimSpace(line), " ")
			fmt.Fprintln(c, p.answer(verb, address, caller))
			c.Close()
		}
	}()
	for _, m := range p.Workers {
		script := "#!/bin/sh\nsaid=$(echo \"$1 $2\" | nc -w 5 10.77.0.1 8000)\necho \"$said\"\n[ \"$said\" = ok ]\n"
		fixture.Check(t, os.WriteFile(m.Path(hook), []byte(script), 0o755))
		if o.Systemd {
			fixture.Sh(t, m.Host, "sed -i '/^announce_hook:/d' /etc/drover/worker.yaml; echo 'announce_hook: "+hook+"' >> /etc/drover/worker.yaml")
			fixture.Check(t, m.Restart(t.Context()))
		}
	}
	p.drover("network add vpc 10.99.0.0/24 --announce hook")
	return p
}

func (p *provider) answer(verb, address, caller string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.down:
		return "the provider is down"
	case verb == "check" && p.routes[address] != caller:
		return "it is routed to " + p.routes[address]
	case verb == "claim":
		time.AfterFunc(p.delay, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			if _, err := p.Router.Run(p.t.Context(), "ip", "route", "replace", address, "via", caller); err == nil {
				p.routes[address] = caller
			}
		})
	}
	return "ok"
}

func (p *provider) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

func TestAProviderFollowsAnAddress(t *testing.T) {
	p := newProvider(t, cluster.Options{}, 3*time.Second)
	web := p.run("web", "--host alpha --network vpc")
	if seen := p.reach(p.Client, web); seen != addressOf(p.Client) {
		t.Errorf("the workload sees its client at %s", seen)
	}
	out, seen := p.outgoing(p.Client, web)
	if seen+":7000" != web {
		t.Errorf("an outgoing connection comes from %s", seen)
	}
	all := []*client{out, p.requests(p.Client, web), p.download(p.Client, web), p.newConnections(p.Client, web), p.requests(p.Member(t, "gamma").Host, web)}

	// While the provider is down, it goes on delivering to alpha, and takes the address as a source from there alone.
	p.setDown(true)
	p.Move(t, "web", "beta")
	p.goOn(all...)
	p.drover("drain beta --to gamma")
	p.goOn(all...)
	p.cannotStop("alpha", reason.AddressUnsettled, "packets for web", "the address of web")
	if shown := p.drover("show web"); !strings.Contains(strings.Join(strings.Fields(shown), " "), "the provider is down") {
		t.Errorf("the hook's failure is not shown: %s", shown)
	}

	p.setDown(false)
	p.eventually("ok-to-stop alpha beta")
	fixture.Check(t, errors.Join(p.Alpha.Kill(t.Context()), p.Beta.Kill(t.Context())))
	p.goOn(all...)
}

// birdOnWorker is the configuration of the manual.
const birdOnWorker = `
ipv4 table drover;
protocol device {}
protocol kernel { kernel table 7204; learn; scan time 1; ipv4 { table drover; import all; }; }
protocol bgp { local as %d; neighbor %s as 65000; connect delay time 1;
  ipv4 { table drover; import none; next hop self; export filter { bgp_med = krt_metric; accept; }; }; }
`

func TestBIRDExportsAnAddress(t *testing.T) {
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta"}, WithOn: map[string][]string{"router": {"bird"}, "alpha": {"bird"}, "beta": {"bird"}}})
	bird := func(h *host.Host, configuration string) {
		fixture.Check(t, os.WriteFile(h.Path("/tmp/bird.conf"), []byte("router id "+addressOf(h)+";\n"+configuration), 0o644))
		hosttest.Start(t, h, "bird", "bird", "-f", "-c", "/tmp/bird.conf", "-s", "/tmp/bird.ctl")
	}
	onRouter := "protocol device {}\nprotocol kernel { ipv4 { export all; }; }\n"
	for i, m := range s.Workers { // each has an AS of its own
		onRouter += fmt.Sprintf("protocol bgp { local as 65000; neighbor %s as %d; passive; med metric on; ipv4 { import all; export none; }; }\n", addressOf(m.Host), 65001+i)
	}
	bird(s.Router, onRouter)
	for i, m := range s.Workers {
		bird(m.Host, fmt.Sprintf(birdOnWorker, 65001+i, m.Options.Gateway))
	}
	s.drover("network add dc 192.0.2.0/24 --announce table")
	web := s.run("web", "--host alpha --network dc")
	all := []*client{s.requests(s.Client, web), s.download(s.Client, web), s.newConnections(s.Client, web)}
	for _, to := range []string{"beta", "alpha", "beta"} {
		s.Move(t, "web", to)
		s.goOn(all...)
	}
	s.eventually("ok-to-stop alpha")

	// A host that is cut off from the cluster goes on announcing an earlier epoch. Its lower router id would win a tie.
	const offers = "birdc -s /tmp/bird.ctl show route all 192.0.2.1/32"
	fixture.Sh(t, s.Alpha.Host, fmt.Sprintf("ip route add 192.0.2.1 dev eth0 table 7204 metric %d proto 203", 1<<30-2))
	s.holds(s.Router, "the router has both routes", offers+" | grep -q 'med: "+fmt.Sprint(1<<30-2)+"'")
	if best := fixture.Sh(t, s.Router, offers+" primary"); !strings.Contains(best, "via "+addressOf(s.Beta.Host)) {
		t.Errorf("the router prefers: %s", best)
	}
	fixture.Check(t, s.Alpha.Kill(t.Context()))
	s.goOn(all...)
}

func TestAServiceAndAContainerMoveWithTheirAddresses(t *testing.T) {
	p := newProvider(t, cluster.Options{Systemd: true, With: []string{"podman"}}, time.Second)
	alpha, beta, gamma := p.Alpha.Host, p.Beta.Host, p.Member(t, "gamma").Host
	p.addIPv6()
	p.drover("network add six fd00:88::/64")
	for _, m := range p.Workers {
		for unit, port := range map[string]string{"web": ":7000", "six": ":7001"} {
			text := "[Service]\nExecStart=" + traffic + " -listen " + port + "\n"
			fixture.Check(t, os.WriteFile(m.Path("/etc/systemd/system/"+unit+".service"), []byte(text), 0o644))
		}
		fixture.Sh(t, m.Host, "systemctl daemon-reload")
	}
	fixture.Sh(t, alpha, "systemctl start web six")
	p.drover("adopt web --host alpha --unit web --network vpc")
	p.drover("adopt six --host alpha --unit six --network six")
	hosttest.Image(t, alpha, "traffic", traffic)
	fixture.Sh(t, alpha, "podman run -d --name box -p 7002:7000 traffic "+traffic)
	p.drover("adopt box --host alpha --container podman:box --network vpc")
	box := strings.Replace(p.at("box"), ":7000", ":7002", 1)
	web, six := p.at("web"), strings.Replace(p.at("six"), ":7000", ":7001", 1)
	p.LeaveClients(t, "web", "six") // some clients use alpha's address, and their connections are relayed
	thereAndBack := func(name string, kept []*client, all ...*client) {
		for _, to := range []string{"beta", "alpha"} {
			p.Move(t, name, to, "--policy", "must-move", "--probation", "1s") // the clients leave little idle CPU time
			p.goOn(append(all, kept...)...)
		}
		for _, c := range all {
			c.end()
		}
	}
	thereAndBack("box", nil, p.requests(p.Client, box), p.download(p.Client, box), p.newConnections(p.Client, box), p.requests(gamma, box))
	p.drover("rm --force box")
	db := p.run("db", "--host beta --network vpc")
	p.reach(alpha, db)
	toDB, err := ask(t.Context(), p.Client, web, "relay "+db)
	fixture.Check(t, err)
	ofWeb := append(p.atHost(p.door("alpha", 7000)), p.echoes("a connection from web to db", toDB))
	thereAndBack("web", ofWeb,
		p.requests(p.Client, web), p.download(p.Client, web), p.newConnections(p.Client, web), p.requests(alpha, web), p.requests(beta, web), p.requests(gamma, web))
	ofSix := p.atHost(net.JoinHostPort(sixOf(alpha), "7001"))
	thereAndBack("six", ofSix, p.requests(gamma, six), p.newConnections(gamma, six))
	p.relays(ofWeb, ofSix)
}
