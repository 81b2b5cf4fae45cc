package coordinator

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// halt stops coordinators, and returns their configurations.
func (c *cluster) halt(names ...string) (configs []Config) {
	for _, name := range names {
		configs = append(configs, c.coordinators[name].cfg)
		c.kill(c.coordinators[name])
	}
	return configs
}

// restartAt restarts coordinators at once, on another port.
func (c *cluster) restartAt(port string, peers []string, names ...string) {
	for _, cfg := range c.halt(names...) {
		cfg.Advertise, cfg.Peers = cfg.Name+":"+port, peers
		c.start(cfg)
	}
}

// settled waits until there is a leader, and every coordinator has the present addresses in Raft and in the record.
func (c *cluster) settled() {
	c.t.Helper()
	c.waitFor("all know all addresses", func() bool {
		for _, m := range c.coordinators {
			for _, s := range m.node.Servers() {
				want := c.coordinators[s.Name].cfg.Advertise
				if s.Redirected || !s.Voter || s.Address != want || m.node.View().Members[s.Name].Address != want {
					return false
				}
			}
		}
		return c.leader() != nil
	})
}

func (c *cluster) at(address string) api.Coordinator {
	return api.NewClient(c.pool.HTTP(address, pki.RoleCoordinator))
}

func TestCoordinatorsGetNewAddresses(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.restartAt("2", nil, "c1")
		c.settled()
		c.restartAt("3", nil, "c1", "c2") // they find each other by way of c3
		c.settled()

		c.restartAt("4", nil, "c1", "c2", "c3")
		time.Sleep(5 * time.Second) //nolint:forbidigo // in a bubble's time
		st := must(c.at("c1:4").Cluster(t.Context()))(t)
		if why := reason.Find(st.Reasons, reason.NoMajority); !strings.Contains(why.Command, "peers") {
			t.Errorf("while all are lost to each other: %+v", st.Reasons)
		}
		c.restartAt("4", []string{"c1:4", "c2:4", "c3:4"}, "c1", "c2", "c3")
		c.settled()
		c.restartAt("4", nil, "c1", "c2", "c3")
		c.settled()

		c.restartAt("7201", nil, "c3") // an address that it had before
		c.settled()
		token := must(pki.ParseToken(must(c.leader().API().NewToken(t.Context(), "worker", time.Hour))(t).Token))(t)
		if want := []string{"c1:4", "c2:4", "c3:7201"}; !slices.Equal(token.Addresses, want) {
			t.Errorf("a token names %v, want %v", token.Addresses, want)
		}
	})
}

func TestTheOnlyCoordinatorMovesAndCallsItsHosts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.restartAt("2", nil, "c1")
		c.settled()
		c.waitFor("alpha is told", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			return slices.Equal(alpha.directions.Coordinators, []string{"c1:2"})
		})
	})
}

func TestACopyOfACoordinatorDoesNotTakeItsPlace(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		cfg := c.halt("c3")[0]
		copied := cfg
		copied.Advertise, copied.DataDir = "c3:2", t.TempDir()
		must(0, os.CopyFS(copied.DataDir, os.DirFS(cfg.DataDir)))(t)
		defer c.start(cfg).stop()
		c.settled()
		_, err := c.start(copied).members.GreetAt(t.Context(), "c1:7201")
		wantKind(t, "the copy's greeting", err, errs.Refused)
		err = c.coordinators["c1"].members.Redirect(t.Context(),
			consensus.Peer{Name: "c2", Address: "c2:7201"}, consensus.Peer{Name: "c2", Address: "typo:7201"})
		wantKind(t, "an address where nothing answers", err, errs.Refused)
		if got := c.coordinators["c1"].members.Addresses(); !slices.Equal(got, []string{"c1:7201", "c2:7201", "c3:7201"}) {
			t.Errorf("c1 has the addresses %v", got)
		}
	})
}

func TestAHostIsToldTheAddressesOnlyWhenItMayLackThem(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.enter("alpha", "worker", "alpha:7202")
		leader, id := c.leader(), uint64(0)
		hb := api.Heartbeat{Facts: workerapi.HostFacts{Name: "alpha", Address: "alpha:7202"}}
		told := func(base uint64) []string {
			id++
			ctx := link.WithPeer(t.Context(), pki.Worker("alpha"))
			return must(leader.API().Pulse(ctx, api.NewPulse(id, base, hb, hb)))(t).Coordinators
		}
		told(0)
		c.waitFor("the list is complete", func() bool { return len(told(id)) == 3 })
		c.waitFor("it is not repeated", func() bool { return told(id) == nil })
		if len(told(0)) != 3 {
			t.Error("a host that starts again is not told")
		}
		other := map[bool]string{true: "c2", false: "c3"}[leader.cfg.Name == "c3"]
		c.restartAt("2", nil, other)
		c.waitFor("it hears of the change", func() bool { return slices.Contains(told(id), other+":2") })
	})
}

func TestWithoutAMajorityNoKeyIsBlamed(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.enter("c4", "coordinator", "c4:7201") // it never starts, and gets no vote
		c.waitFor("c3 knows of it", func() bool { return len(c.coordinators["c3"].node.Servers()) == 4 })
		c3 := c.halt("c3")[0]
		key, late, hangUp := c.person("late")
		defer hangUp()
		c.waitFor("a key is added without c3", func() bool {
			return c.any().SetOperator(t.Context(), api.Operator{Name: "late", Key: key, Role: "viewer"}) == nil
		})
		c1 := c.halt("c1", "c2")[0]
		c.start(c3)

		st := must(c.api("c3").Cluster(t.Context()))(t)
		if why := reason.Find(st.Reasons, reason.NoMajority); st.Name != "test" || !strings.Contains(why.Text, "1 of 3") {
			t.Errorf("alone after a restart, it says %+v", st)
		}
		_, err := late("c3").Cluster(t.Context())
		wantKind(t, "a key that c3 has missed", err, errs.Unavailable)
		c.start(c1)
		c.waitFor("the key works", func() bool { _, err := late("c3").Hosts(t.Context()); return err == nil })
	})
}

func TestACoordinatorThatWasOffFollowsALeaderThatJoinedMeanwhile(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c3 := c.halt("c3")[0]
		c.join("c4")
		must(0, c.leader().node.HandOverTo(t.Context(), consensus.Peer{Name: "c4", Address: "c4:7201"}))(t)
		c.waitFor("c4 leads", func() bool { return c.leader() == c.coordinators["c4"] })
		c.start(c3)
		c.settled()
		c.waitFor("c3 follows", func() bool { return c.coordinators["c3"].node.Leader().Name == "c4" })
	})
}

// A coordinator that starts from a snapshot is in the same state: it has a record, which lacks the leader.
func TestACoordinatorThatWasCutOffFollowsALeaderThatJoinedMeanwhile(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c3 := c.coordinators["c3"]
		defer c3.stop()
		c.waitFor("c3 has caught up", func() bool { return !c3.node.Novice() })
		delete(c.coordinators, "c3") // the operator does not call it
		c.net.Cut("c3", "c1")
		c.net.Cut("c3", "c2")
		defer c.net.Heal("c3", "c1")
		c.join("c4")
		must(0, c.leader().node.HandOverTo(t.Context(), consensus.Peer{Name: "c4", Address: "c4:7201"}))(t)
		c.waitFor("c4 leads", func() bool { return c.leader() == c.coordinators["c4"] })
		c.net.Heal("c3", "c2")
		c.waitFor("c3 follows", func() bool { return c3.node.Leader().Name == "c4" && len(c3.node.View().Members) == 4 })
	})
}

func TestARebuildComparesLogsAsRaftDoes(t *testing.T) {
	own := consensus.Position{Term: 5, Index: 100}
	for theirs, want := range map[consensus.Position]bool{
		{Term: 6, Index: 90}: true, {Term: 5, Index: 101}: true, {Term: 5, Index: 100}: false, {Term: 4, Index: 200}: false,
	} {
		st := api.ClusterStatus{Coordinators: []api.CoordinatorState{{LogTerm: theirs.Term, LogIndex: theirs.Index}}}
		if newerLog(st, own) != want {
			t.Errorf("a log that ends at %v is newer than one at %v: %v", theirs, own, !want)
		}
	}
}

func TestARebuildCountsVotesAndSeesAnUnappliedLog(t *testing.T) {
	inBubble(t, 2, func(t *testing.T, c *cluster) {
		id, _ := c.enter("c3", "coordinator", "c3:7201")
		c.waitFor("c2 knows of it", func() bool { return len(c.coordinators["c2"].node.View().Members) == 3 })
		c2 := c.halt("c2")[0]
		c.coordinators["c1"].API().NewToken(t.Context(), "worker", time.Hour) // only c1's log gets it
		c1 := c.halt("c1")[0]
		c.start(Config{Name: "c3", Identity: id, Authority: c.authority})
		must(Rebuild(t.Context(), c2, RebuildOptions{Off: []string{"c1"}, DryRun: true}))(t) // c3 makes no majority

		ends := map[string]consensus.Position{}
		for _, cfg := range []Config{c1, c2} {
			c.start(cfg)
			self := c.coordinators[cfg.Name].members.Self()
			ends[cfg.Name] = consensus.Position{Term: self.LogTerm, Index: self.LogIndex}
			c.halt(cfg.Name)
		}
		if !ends["c1"].After(ends["c2"]) {
			t.Errorf("just started, they report %v", ends)
		}
	})
}
