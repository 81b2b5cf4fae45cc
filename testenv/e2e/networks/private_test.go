package networks

import (
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	droverclient "drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestConnectionsSurviveMovesBetweenSubnets(t *testing.T) {
	s := newSite(t, cluster.Options{})
	alpha, beta, gamma := s.Alpha.Host, s.Beta.Host, s.Member(t, "gamma").Host
	s.drover("network add inner 10.88.0.0/16")
	web := s.run("web", "--host alpha --network inner --publish 7000 --publish 7000/udp")
	if web != "10.88.0.1:7000" || s.run("web", "--host alpha --network inner --publish 7000 --publish 7000/udp") != web {
		t.Errorf("the first workload is at %s, or the same command has changed it", web)
	}
	out, seen := s.outgoing(alpha, web)
	if seen != addressOf(alpha) {
		t.Errorf("an outgoing connection comes from %s", seen)
	}
	all := []*client{out, s.requests(alpha, web), s.requests(beta, web), s.requests(gamma, web)}
	for _, door := range []string{"alpha", "beta", "gamma"} {
		all = append(all, s.requests(s.Client, s.door(door, 7000)), s.download(s.Client, s.door(door, 7000)))
	}
	all = append(all, s.newConnections(s.Client, s.door("gamma", 7000)), s.newConnections(beta, web), s.requests(beta, s.door("beta", 7000)))
	relayed, err := ask(t.Context(), gamma, web, "relay "+s.run("db", "--host alpha --network inner"))
	fixture.Check(t, err)
	all = append(all, s.echoes("a connection from web to db", relayed))
	for _, step := range []struct{ line, to string }{
		{"drain alpha --to beta --max-parallel 2", "beta"}, {"migrate web --to gamma", "gamma"}, {"migrate web --to alpha", "alpha"},
	} {
		s.drover(step.line)
		s.drover("uncordon alpha")
		s.goOn(all...)
		later, seen := s.outgoing(alpha, web)
		if all = append(all, later); seen != addressOf(s.Member(t, step.to).Host) {
			t.Errorf("on %s, an outgoing connection comes from %s", step.to, seen)
		}
	}
}

func TestDatagramsAndNewConnectionsWaitOnTheTarget(t *testing.T) {
	s := newSite(t, cluster.Options{Drover: haltingDrover(t), Workers: []string{"alpha", "beta"}})
	alpha := s.Alpha.Host
	s.drover("network add inner 10.88.0.0/16")
	s.drover("network add six fd00:88::/64")
	s.run("four", "--host alpha --network inner")
	s.run("six", "--host alpha --network six")
	s.drover("adopt held --host alpha --network inner --pid " + s.serveAt(7001))
	for _, w := range []struct {
		name, at string
		from     *host.Host
	}{{"four", s.at("four"), s.Beta.Host}, {"six", s.at("six"), alpha}, {"held", strings.Replace(s.at("held"), ":7000", ":7001", 1), s.Beta.Host}} {
		tcp := []*client{s.requests(alpha, w.at), s.requests(s.Beta.Host, w.at), s.newConnections(alpha, w.at)}
		s.losesNoDatagram(w.name, s.counter(w.from, w.at), tcp...)
		for _, c := range tcp {
			c.end()
		}
	}
}

func TestAHostCannotStopWhileConnectionsPassThroughIt(t *testing.T) {
	s := newSite(t, cluster.Options{})
	s.drover("network add inner 10.88.0.0/16")
	web := s.run("web", "--host alpha --network inner --publish 80:7000")
	out, _ := s.outgoing(s.Beta.Host, web)
	passing := []*client{out, s.requests(s.Client, s.door("alpha", 80)), s.requests(s.Client, s.door("alpha", 80))}
	others := []*client{s.requests(s.Client, s.door("gamma", 80)), s.requests(s.Beta.Host, web)}

	s.drover("drain alpha --to beta")
	s.goOn(passing...)
	s.cannotStop("alpha", reason.ConnectionsPass, "3 connections of web pass through alpha (2 to port 80, 1 outgoing)", "drover drain alpha --cut-after 0s")
	hosttest.Eventually(t, "a drained host refuses new connections", func() bool {
		_, err := s.reply(s.Client, s.door("alpha", 80), "who", hosttest.Patience)
		return errors.Is(err, syscall.ECONNREFUSED)
	})

	s.drover("drain alpha --cut-after 0s")
	for _, c := range passing {
		hosttest.Eventually(t, c.what+" is reset", func() bool { return c.failure.Load() != nil })
	}
	s.drover("ok-to-stop alpha")
	fixture.Check(t, s.Alpha.Kill(t.Context()))
	s.goOn(others...)

	// A maintenance waits for such connections, or resets them when it is told to.
	s.drover("maintain gamma --no-reboot --do true --cut-after 1s")
	hosttest.Eventually(t, "the connection through gamma is reset", func() bool { return others[0].failure.Load() != nil })
	s.goOn(others[1])
}

func TestRoutesComeBack(t *testing.T) {
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta"}})
	alpha, beta := s.Alpha, s.Beta
	s.drover("network add inner 10.88.0.0/16")
	web := s.run("web", "--host alpha --network inner --publish 7000 --restart always")
	s.run("db", "--host beta")
	s.drover("update db --network inner")
	s.drover("update db --address 10.88.7.7")
	db := s.at("db")

	t.Run("workloads find each other by name", func(t *testing.T) {
		s := s.with(t)
		for _, server := range []string{"127.0.0.53", "10.77.0.1"} { // neither answers
			fixture.Sh(t, alpha.Host, "echo nameserver "+server+" > /etc/resolv.conf")
			s.drover("restart web")
			for _, name := range []string{"db", "DB.drover.internal"} {
				if out := s.drover("exec web -- getent ahostsv4 " + name); !strings.HasPrefix(out, "10.88.7.7") {
					t.Errorf("with the name server %s, %s is %q", server, name, out)
				}
			}
		}
	})
	t.Run("while the workers are down", func(t *testing.T) {
		s := s.with(t)
		c := s.requests(s.Client, s.door("beta", 7000))
		fixture.Check(t, errors.Join(alpha.Daemon.Kill(t.Context()), beta.Daemon.Kill(t.Context())))
		s.goOn(c)
		fixture.Check(t, errors.Join(alpha.Restart(t.Context()), beta.Restart(t.Context())))
		s.eventually("migrate web --to beta")
		s.goOn(c)
		s.Move(t, "web", "alpha")
		s.goOn(c)
	})
	t.Run("after other software has removed them", func(t *testing.T) {
		s := s.with(t)
		fixture.Sh(t, beta.Host, "nft flush ruleset; ip link del drover-vx; ip rule del pref 90")
		s.reach(s.Client, s.door("beta", 7000))
		s.reach(alpha.Host, db)
	})
	t.Run("after a reboot without a coordinator", func(t *testing.T) {
		s := s.with(t)
		fixture.Check(t, errors.Join(s.Coordinators[0].Daemon.Kill(t.Context()), alpha.Kill(t.Context()), alpha.PowerOn(t.Context())))
		s.reach(alpha.Host, db)
		fixture.Check(t, s.Coordinators[0].Restart(t.Context()))
		s.reach(beta.Host, web)
	})
	t.Run("after a cold move, a checkpoint and an update", func(t *testing.T) {
		s := s.with(t)
		s.eventually("migrate web --to beta --mode cold")
		c := s.requests(s.Client, s.door("alpha", 7000))
		s.drover("checkpoint web --dir /var/tmp/web")
		s.drover("update web --publish 81:7000 --unpublish 7000")
		s.reach(s.Client, s.door("alpha", 81))
		s.goOn(c)
		if _, err := s.reply(s.Client, s.door("alpha", 7000), "who", time.Minute); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a port that is no longer published: %v", err)
		}
	})
	t.Run("in a cluster that takes over", func(t *testing.T) {
		s := s.with(t)
		c := s.requests(s.Client, s.door("beta", 81))
		fixture.Check(t, s.Refound(t.Context()))
		fixture.Await(t, s.Cluster, "the new cluster knows of the trees", (*droverclient.Client).Unknown, func(all []api.Unknown) bool {
			return slices.ContainsFunc(all, func(u api.Unknown) bool { return u.Workload == "web" })
		})
		s.refused(errs.Refused, "take-over web --dry-run", "web has the address 10.88.0.1 in network inner", "which this cluster lacks")
		s.goOn(c)
		s.drover("network add inner 10.88.0.0/16")
		s.drover("take-over --all")
		s.reach(alpha.Host, db)
		s.reach(s.Client, s.door("alpha", 81))
		s.Move(t, "web", "alpha")
		s.goOn(c)
	})
	t.Run("and go with the last network", func(t *testing.T) {
		s := s.with(t)
		s.refused(errs.Conflict, "rm network/inner", "service db has its address in network inner")
		s.drover("rm --force web")
		s.drover("rm --force db")
		s.drover("network add six fd00:88::/64")
		s.drover("rm network/inner")
		s.drover("rm network/six")
		for _, m := range s.Workers {
			hosttest.Eventually(t, "nothing of the network is left on "+m.Name, func() bool {
				return fixture.Sh(t, m.Host, "(ip -o link; ip route show table all; ip rule; ip -6 rule; nft list tables; ps -eo args | grep -v testhost; ls /run/drover/netns /run/wireguard) |"+
					"grep -E '[d]rover-|10[.]88|198[.]19|proto [2]03|keeper [t]unnel|network[.]tunnel' || true") == ""
			})
		}
	})
}
