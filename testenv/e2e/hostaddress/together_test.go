package hostaddress

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestAUnitSharesItsHostsAddressWithAContainer(t *testing.T)  { testSharing(t, "web") }
func TestAContainerSharesItsHostsAddressWithOthers(t *testing.T) { testSharing(t, "crate") }

// testSharing gives alpha's address to one service. Connections and restrictions of all outlast rollbacks and moves, and the
// restrictions also a recovery.
func testSharing(t *testing.T, holder string) {
	const box, crate, traffic = own + ":7005", own + ":7006", "/usr/local/bin/traffic"
	members, withDocker := []string{"web", "mail", "box", "crate"}, ifupdown
	withDocker.extras = append(slices.Clone(ifupdown.extras), "docker")
	s := newSite(t, withDocker)
	hosttest.StartDocker(t, "", s.Alpha.Host, s.Beta.Host)
	hosttest.ImageOf(t, s.Alpha.Host, "docker", "small", traffic)
	hosttest.ImageOf(t, s.Beta.Host, "docker", "other", traffic)
	fixture.Sh(t, s.Beta.Host, "docker run -d --restart always --name first other "+traffic) // so that the others get new IPs
	fixture.Sh(t, s.Alpha.Host, `systemctl -q disable --now six
		for c in box:7005 crate:7006; do docker run -d --restart always --name ${c%:*} -p ${c#*:}:7000 small `+traffic+`; done
		iptables -A INPUT -i eth0 -p tcp --dport 7002 ! -s `+client+` -j DROP
		iptables -I DOCKER-USER -i eth0 -p tcp --dport 7000 ! -s `+client+` -j DROP`)
	sameClientsGetIn := func(when string) {
		t.Helper()
		for _, at := range []string{web, mail, box, crate} {
			fixture.Dial(t, s.Client, at).Close()
		}
		stranger := s.Coordinators[0].Host
		fixture.Dial(t, stranger, web).Close()
		for _, at := range []string{mail, box, crate} {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			conn, err := stranger.Dial(ctx, "tcp", at)
			if cancel(); err == nil {
				conn.Close()
				t.Fatalf("%s, a stranger reaches %s", when, at)
			}
		}
	}
	sameClientsGetIn("at first")

	end := s.keepBusy(t, s.echoing(t, box, crate, web, mail))
	if said := s.do(t, "adopt --all --address "+holder+"="+own+"/24"+withSpare); strings.Contains(said, "target's address") {
		t.Error("the adoption warns of ports that move")
	}
	sameClientsGetIn("after the adoption")
	for deadline := 200 * time.Millisecond; ; deadline = deadline * 3 / 2 { // each rollback comes later in the restore
		line := "migrate web --to beta --detach --probation 500ms --downtime 100ms --freeze-deadline " + deadline.String()
		m := s.AwaitEnd(t, fixture.Decode[api.Migration](t, s.Cluster, strings.Fields(line)...).ID)
		t.Log(deadline, m.Phase, m.Reason)
		for _, name := range members {
			s.AwaitWorkload(t, name, "the move of "+name+" is over", func(w api.Workload) bool { return w.Migration == "" })
		}
		if sameClientsGetIn("after a move with " + deadline.String()); m.Phase == migration.Done {
			break
		}
		if deadline > time.Minute {
			t.Fatal("no move has succeeded")
		}
	}
	for _, to := range []string{"alpha", "beta"} {
		s.Move(t, "web", to)
		sameClientsGetIn("on " + to)
	}
	end()

	s.do(t, "protect web --every 1h")
	for _, name := range members {
		s.AwaitWorkload(t, name, name+" has a point", api.Workload.HasPoint)
	}
	fixture.Sh(t, s.Alpha.Host, "iptables -F INPUT; iptables -F DOCKER-USER")
	fixture.Check(t, s.Beta.Kill(t.Context()))
	s.AwaitSilent(t, "beta")
	s.do(t, "recover web --off beta --reason test")
	sameClientsGetIn("after the recovery")

	fixture.Check(t, s.Beta.PowerOn(t.Context()))
	s.AwaitUp(t, "beta")
	awaitAddresses(t, s.Beta, "10.77.0.13", "fd77::13")
	awaitAddresses(t, s.Alpha, spare, own6, own)
	fixture.AwaitSh(t, s.Beta.Host, "the old containers are removed", `! docker ps --format '{{.Names}}' | grep -v first && docker rm box crate`)
	s.Insist(t, "migrate", "web", "--to", "beta", "--probation", "500ms")
	sameClientsGetIn("back on the host that has failed")
}
