package hostaddress

import (
	"errors"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

const (
	adoptAll  = "adopt --all --address web=" + own + "/24"
	withSpare = " --spare " + spare
	updateSix = "update six --address " + own6 + "/64"
)

func TestAHostsAddressMovesWithIfupdown(t *testing.T)       { testMoves(t, ifupdown) }
func TestAHostsAddressMovesWithNetworkd(t *testing.T)       { testMoves(t, networkd) }
func TestAHostsAddressMovesWithNetworkManager(t *testing.T) { testMoves(t, networkManager) }

func testMoves(t *testing.T, m manager) {
	s := newSite(t, m)
	original := configuration(t, s.Alpha)
	holdsBoth := func(host *cluster.Member, from, from6 string) {
		t.Helper()
		awaitAddresses(t, host, from, from6, own, own6)
	}
	onAlpha := func() {
		t.Helper()
		holdsBoth(s.Alpha, spare, spare6)
		awaitAddresses(t, s.Beta, "10.77.0.13", "fd77::13")
		s.awaitServed(t)
	}
	onBeta := func() {
		t.Helper()
		holdsBoth(s.Beta, "10.77.0.13", "fd77::13")
		awaitAddresses(t, s.Alpha, spare, spare6)
		s.awaitServed(t)
	}

	end, endAll := s.talk(t, false), s.talk(t, true)
	s.do(t, adoptAll+withSpare)
	s.Refuses(t, errs.Refused, []string{own6, "alpha"}, strings.Fields(updateSix)...)
	s.do(t, updateSix+" --spare "+spare6)
	end()
	for _, name := range []string{"web", "mail", "six"} {
		if set := s.Workload(t, name).SetName(); set != "web" {
			t.Fatalf("%s is in the set %q", name, set)
		}
	}
	if at := s.Host(t, "alpha").Address; at != spare+":7202" {
		t.Fatalf("alpha is at %s", at)
	}
	s.do(t, adoptAll+withSpare)
	s.do(t, updateSix+" --spare "+spare6)
	onAlpha()
	keepsAddresses(t, s.Alpha, m.gentle)

	t.Log("a move is rolled back")
	s.rollBack(t)
	onAlpha()

	t.Log("the services move, and the managers do their worst")
	s.do(t, "drain alpha --probation 500ms")
	onBeta()
	keepsAddresses(t, s.Beta, m.gentle)
	for _, script := range append(m.gentle, m.rough...) {
		t.Log(script)
		for _, w := range s.Workers {
			fixture.Sh(t, w.Host, script)
		}
		onBeta()
	}
	s.reboot(t, s.Alpha)
	onBeta()
	endAll()
	s.reboot(t, s.Beta)
	onBeta()

	t.Log("the way back")
	end = s.talk(t, false)
	for _, name := range []string{"web", "mail", "six"} {
		s.AwaitState(t, name, workload.Running)
	}
	s.do(t, "return alpha")
	onAlpha()
	s.do(t, "release set/web")
	if now := configuration(t, s.Alpha); now != original {
		t.Errorf("alpha had\n%s\nand has\n%s", original, now)
	}
	awaitAddresses(t, s.Alpha, own, own6)
	end()
	if at := s.Host(t, "alpha").Address; at != own+":7202" {
		t.Errorf("alpha is at %s", at)
	}
	s.reboot(t, s.Alpha)
	awaitAddresses(t, s.Alpha, own, own6)
}

// rollBack moves the set to beta, and cuts the power there in probation. The source could not take up what clients have said
// to the target, so they are silent.
func (s site) rollBack(t *testing.T) {
	t.Helper()
	s.silence.Lock()
	defer s.silence.Unlock()
	id := fixture.Decode[api.Migration](t, s.Cluster, "migrate", "web", "--to", "beta", "--detach", "--probation", "3m").ID
	s.AwaitMigration(t, id, "web runs on beta", func(m api.Migration) bool { return m.Phase == migration.Released })
	fixture.Check(t, errors.Join(s.Beta.Link().Cut(), s.Beta.Kill(t.Context()), s.Beta.PowerOn(t.Context())))
	if m := s.AwaitEnd(t, id); m.Phase != migration.RolledBack {
		t.Fatalf("the move has ended as %s: %s", m.Phase, m.Reason)
	}
	s.AwaitWell(t, time.Now())
}

// keepsAddresses runs scripts on a host, which must not lose the services' addresses for an instant.
func keepsAddresses(t *testing.T, m *cluster.Member, scripts []string) {
	t.Helper()
	for _, script := range scripts {
		// The marks show that the monitor was listening before the script, and until its manager had settled.
		changes := fixture.Sh(t, m.Host, `ip -o monitor address >/tmp/changes & monitor=$!
			mark() { until grep -q $1 /tmp/changes; do ip address add $1/32 dev lo; ip address del $1/32 dev lo; done; }
			mark 127.1.1.1
			`+script+`
			if systemctl -q is-active systemd-networkd; then /usr/lib/systemd/systemd-networkd-wait-online -q -i eth0; fi
			mark 127.2.2.2; kill $monitor; cat /tmp/changes`)
		for line := range strings.Lines(changes) {
			if strings.HasPrefix(line, "Deleted") && (strings.Contains(line, own+"/") || strings.Contains(line, own6+"/")) {
				t.Errorf("on %s, %s: %s", m.Name, script, line)
			}
		}
	}
}
