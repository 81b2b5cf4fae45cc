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

	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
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
	must(t, err)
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
		must(t, os.WriteFile(m.Path(hook), []byte(script), 0o755))
		if o.Systemd {
			p.sh(m.Host, "sed -i '/^announce_hook:/d' /etc/drover/worker.yaml; echo 'announce_hook: "+hook+"' >> /etc/drover/worker.yaml")
			must(t, m.Restart(t.Context()))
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
	if seen := p.reach(p.client, web); seen != addressOf(p.client) {
		t.Errorf("the workload sees its client at %s", seen)
	}
	out, seen := p.outgoing(p.client, web)
	if seen+":7000" != web {
		t.Errorf("an outgoing connection comes from %s", seen)
	}
	all := []*client{out, p.requests(p.client, web), p.download(p.client, web), p.newConnections(p.client, web), p.requests(p.worker("gamma").Host, web)}

	// While the provider is down, it goes on delivering to alpha, and takes the address as a source from there alone.
	p.setDown(true)
	p.move("web", "beta")
	p.goOn(all...)
	p.drover("drain beta --to gamma")
	p.goOn(all...)
	p.refused("ok-to-stop alpha", "the network still delivers packets for web to alpha", "still routes the address of web to alpha")
	if shown := p.drover("show web"); !strings.Contains(strings.Join(strings.Fields(shown), " "), "the provider is down") {
		t.Errorf("the hook's failure is not shown: %s", shown)
	}

	p.setDown(false)
	p.eventually("ok-to-stop alpha beta")
	must(t, errors.Join(p.worker("alpha").Kill(t.Context()), p.worker("beta").Kill(t.Context())))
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
		must(t, os.WriteFile(h.Path("/tmp/bird.conf"), []byte("router id "+addressOf(h)+";\n"+configuration), 0o644))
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
	all := []*client{s.requests(s.client, web), s.download(s.client, web), s.newConnections(s.client, web)}
	for _, to := range []string{"beta", "alpha", "beta"} {
		s.move("web", to)
		s.goOn(all...)
	}
	s.eventually("ok-to-stop alpha")

	// A host that is cut off from the cluster goes on announcing an earlier epoch. Its lower router id would win a tie.
	const offers = "birdc -s /tmp/bird.ctl show route all 192.0.2.1/32"
	s.sh(s.worker("alpha").Host, fmt.Sprintf("ip route add 192.0.2.1 dev eth0 table 7204 metric %d proto 203", 1<<30-2))
	s.holds(s.Router, "the router has both routes", offers+" | grep -q 'med: "+fmt.Sprint(1<<30-2)+"'")
	if best := s.sh(s.Router, offers+" primary"); !strings.Contains(best, "via "+addressOf(s.worker("beta").Host)) {
		t.Errorf("the router prefers: %s", best)
	}
	must(t, s.worker("alpha").Kill(t.Context()))
	s.goOn(all...)
}

func TestAServiceAndAContainerMoveWithTheirAddresses(t *testing.T) {
	p := newProvider(t, cluster.Options{Systemd: true, With: []string{"podman"}}, time.Second)
	alpha, beta, gamma := p.worker("alpha").Host, p.worker("beta").Host, p.worker("gamma").Host
	p.addIPv6()
	p.drover("network add six fd00:88::/64")
	for _, m := range p.Workers {
		for unit, port := range map[string]string{"web": ":7000", "six": ":7001"} {
			text := "[Service]\nExecStart=" + traffic + " -listen " + port + "\n"
			must(t, os.WriteFile(m.Path("/etc/systemd/system/"+unit+".service"), []byte(text), 0o644))
		}
		p.sh(m.Host, "systemctl daemon-reload")
	}
	p.sh(alpha, "systemctl start web six")
	p.drover("adopt web --host alpha --unit web --network vpc")
	p.drover("adopt six --host alpha --unit six --network six")
	hosttest.Image(t, alpha, "traffic", traffic)
	p.sh(alpha, "podman run -d --name box -p 7002:7000 traffic "+traffic)
	p.drover("adopt box --host alpha --container podman:box --network vpc")
	box := strings.Replace(p.at("box"), ":7000", ":7002", 1)
	web, six := p.at("web"), strings.Replace(p.at("six"), ":7000", ":7001", 1)
	thereAndBack := func(name string, kept []*client, all ...*client) {
		for _, to := range []string{"beta", "alpha"} {
			p.move(name, to, "--policy", "must-move", "--probation", "1s") // the clients leave little idle CPU time
			p.goOn(append(all, kept...)...)
		}
		for _, c := range all {
			c.end()
		}
	}
	thereAndBack("box", nil, p.requests(p.client, box), p.download(p.client, box), p.newConnections(p.client, box), p.requests(gamma, box))
	p.drover("rm --force box")
	db := p.run("db", "--host beta --network vpc")
	p.reach(alpha, db)
	toDB, err := ask(t.Context(), p.client, web, "relay "+db)
	must(t, err)
	ofWeb := append(p.atHost(p.door("alpha", 7000)), p.echoes("a connection from web to db", toDB))
	thereAndBack("web", ofWeb,
		p.requests(p.client, web), p.download(p.client, web), p.newConnections(p.client, web), p.requests(alpha, web), p.requests(beta, web), p.requests(gamma, web))
	ofSix := p.atHost(net.JoinHostPort(sixOf(alpha), "7001"))
	thereAndBack("six", ofSix, p.requests(gamma, six), p.newConnections(gamma, six))
	p.relays(ofWeb, ofSix)
}
