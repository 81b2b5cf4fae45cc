package networks

import (
	"fmt"
	"net"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

func TestAnAdoptedServicePublishesItsPort(t *testing.T) {
	s := newSite(t, cluster.Options{Systemd: true, Drover: haltingDrover(t)})
	s.addIPv6()
	s.drover("cluster unmanaged refuse")
	s.drover("network add inner 10.88.0.0/16")
	s.drover("network add six fd00:88::/64")
	for _, m := range s.Workers {
		for unit, port := range map[string]int{"web": 7000, "six": 7001} {
			fixture.Sh(t, m.Host, fmt.Sprintf(`printf '[Service]\nExecStart=%s -listen :%d\n' >/etc/systemd/system/%s.service`, traffic, port, unit))
		}
	}
	fixture.Sh(t, s.Alpha.Host, "systemctl start web")
	s.drover("adopt web --host alpha --unit web --network inner")

	// A drain does not cut off a client that has come and gone at the host's address.
	drainIsRefused := func(advice string) {
		t.Helper()
		if a := s.Ask(t, "drain", "alpha"); a.Code == 0 || !says(a, addressOf(s.Client)) {
			t.Fatalf("the drain is not refused for its client: %s", a)
		}
		if a := s.Ask(t, "doctor", "web", "--to", "anywhere"); !says(a, advice) {
			t.Errorf("the doctor does not say %q: %s", advice, a)
		}
		s.drover("uncordon alpha")
	}
	s.reach(s.Client, s.door("alpha", 7000))
	drainIsRefused("drover update web --publish 7000")
	s.refused(errs.Invalid, "update web --publish 80:7000")
	s.drover("update web --publish 7000")
	drainIsRefused("use another host too")
	if seen := s.reach(s.Client, s.door("alpha", 7000)); seen != addressOf(s.Client) {
		t.Errorf("its own host shows it the client as %s", seen)
	}

	door := func(m *cluster.Member) string { return s.door(m.Name, 7000) }
	s.publishedThroughMoves("web", door)
	fixture.Sh(t, s.Alpha.Host, "systemctl start six")
	s.drover("adopt six --host alpha --unit six --network six --publish 7001")
	s.publishedThroughMoves("six", func(m *cluster.Member) string { return net.JoinHostPort(sixOf(m.Host), "7001") })
	s.drover("rm six --force")

	everyHostLeads := func() {
		t.Helper()
		for _, m := range s.Workers {
			s.reach(s.Client, door(m))
		}
	}
	for _, line := range []string{"restart web", "migrate web --to beta --mode cold", "protect web --to gamma"} {
		s.drover(line)
		everyHostLeads()
	}
	fixture.Check(t, s.Beta.Kill(t.Context()))
	s.eventually("recover web --off beta --reason unplugged")
	fixture.Check(t, s.Beta.PowerOn(t.Context()))
	everyHostLeads()
	s.eventually("drain gamma --to alpha --policy must-move --probation 100ms") // its clients know all hosts
	s.reach(s.Client, door(s.Beta))
}

// publishedThroughMoves moves a service from alpha to beta and back, after an attempt that is aborted. Meanwhile clients
// use its published port on every host.
func (s *site) publishedThroughMoves(name string, door func(*cluster.Member) string) {
	var all []*client
	for _, m := range s.Workers {
		all = append(all, s.requests(s.Client, door(m)), s.newConnections(s.Client, door(m)))
	}
	all = append(all, s.newConnections(s.Beta.Host, door(s.Beta)))
	start := func(to string, flags ...string) api.Migration {
		return fixture.Decode[api.Migration](s.t, s.Cluster, append([]string{"migrate", name, "--to", to, "--detach", "--policy", "must-move"}, flags...)...)
	}
	abort := func(m api.Migration, then func()) {
		s.drover("abort --detach " + string(m.ID))
		then()
		if m = s.AwaitEnd(s.t, m.ID); m.Phase != migration.RolledBack {
			s.t.Fatalf("the aborted move has ended as %s", m.Phase)
		}
		s.goOn(all...)
	}

	copies := fixture.Halt(s.t, s.Alpha, migration.Source, rules.Copy)
	m := start("beta")
	letGo := copies()
	addr, _ := s.Workload(s.t, name).Spec.Routed()
	s.holds(s.Beta.Host, "the target holds the address too", "ip address | grep -F "+addr.String()+"/")
	s.goOn(all...)
	abort(m, letGo)
	dumped := fixture.Halt(s.t, s.Alpha, migration.Source, rules.Finish)
	m = start("beta")
	abort(m, dumped())

	for _, to := range []string{"beta", "alpha"} {
		m = start(to, "--probation", "3s")
		if m = s.AwaitEnd(s.t, m.ID); m.Phase != migration.Done || len(api.WarningsOf(name, m.Findings)) > 0 {
			s.t.Fatalf("the move has ended as %s: %s %+v", m.Phase, m.Reason, m.Findings)
		}
		s.goOn(all...)
		for _, c := range all {
			s.t.Logf("%s: waited %s at most, with a blackout of %s", c.what, c.gap(), m.Blackout)
		}
		s.overNarrowPath(all[2]) // which has come through beta
	}
	for _, c := range all {
		c.end()
	}
}

// overNarrowPath checks that a client goes on while the router passes only small packets to it.
func (s *site) overNarrowPath(c *client) {
	routes := "for to in " + addressOf(s.Client) + " " + sixOf(s.Client) + "; do ip route %s $to dev " + host.RouterLink(s.Client.Name) + " mtu lock 1300; done"
	fixture.Sh(s.t, s.Router, fmt.Sprintf(routes, "add"))
	s.goOn(c)
	fixture.Sh(s.t, s.Router, fmt.Sprintf(routes, "del"))
}
