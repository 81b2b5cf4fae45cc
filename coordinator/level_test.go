package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/protocol"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// joinsWith has a machine that speaks a protocol ask to join.
func (c *cluster) joinsWith(role string, speaks int) error {
	c.t.Helper()
	key := must(pki.NewKey())(c.t)
	_, err := c.ask(c.leader(), api.JoinRequest{Name: "new", Role: role, Address: "new:7201", Key: pki.Format(key.PublicKey()), Reads: speaks})
	return err
}

// upgrade restarts a coordinator with the present protocol.
func (c *cluster) upgrade(name string) {
	cfg := c.halt(name)[0]
	cfg.Protocol = protocol.Current
	c.start(cfg)
	c.waitFor("one leads", func() bool { return c.leader() != nil })
}

// speaks makes a host report a protocol, and waits until the leader has heard that.
func (c *cluster) speaks(host string, number int) {
	c.t.Helper()
	c.change(func() { c.world.hosts[host].protocol = number })
	c.waitFor(host+" has reported its protocol", func() bool {
		l := c.leader()
		return l != nil && l.lead.Load().fleet.Report(host).Facts.Format == number
	})
}

func (c *cluster) reachesLevel(level int) {
	c.t.Helper()
	c.waitFor("the level has risen everywhere", func() bool {
		for _, m := range c.coordinators {
			if m.node.Level() != level {
				return false
			}
		}
		return c.leader() != nil
	})
}

// waitsFor fails the test unless the level stays where it is, and the status names who holds it back.
func (c *cluster) waitsFor(member string) {
	c.t.Helper()
	wait.Sleep(c.t.Context(), time.Minute)
	st := must(c.any().Cluster(c.t.Context()))(c.t)
	if why := reason.Find(st.Reasons, reason.OlderRelease); st.Format != protocol.Previous || !strings.Contains(why.Text, member) {
		c.t.Errorf("the level is %d, with the reason %+v; want it to wait for %s", st.Format, why, member)
	}
}

func TestTheLevelRisesOnceEveryCoordinatorAndHostIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterOf(t, 3, protocol.Previous)
		defer c.close()
		c.addHost("alpha")
		c.addHost("beta")
		c.speaks("beta", protocol.Previous)
		c.waitsFor("coordinator c1")
		old := c.halt("c1")[0]
		c.speaks("beta", protocol.Current)
		c.waitsFor("coordinator c1: not heard of")
		c.speaks("beta", protocol.Previous)
		old.Protocol = protocol.Current
		c.start(old)
		c.waitsFor("host beta")

		c.run("redis", "alpha")
		if m := c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID); m.Phase != migration.Done {
			t.Errorf("a move to the older host ends %s", m.Phase)
		}
		accepting := must(c.any().Workload(t.Context(), "redis"))(t).Spec
		accepting.Accepted = []string{"stays:/srv/x"}
		_, err := c.any().UpdateWorkload(t.Context(), "redis", api.UpdateRequest{Spec: accepting})
		wantKind(t, "a new feature during the upgrade", err, errs.Conflict)

		c.speaks("beta", protocol.Current)
		c.reachesLevel(protocol.Current)
		if why := reason.Find(must(c.any().Cluster(t.Context()))(t).Reasons, reason.OlderRelease); why.Code != "" {
			t.Errorf("after the upgrade: %+v", why)
		}
	})
}

func TestAMachineBelowTheLevelCannotJoin(t *testing.T) {
	for level, oldest := range map[int]string{protocol.Previous: "drover 0.3.0", protocol.Current: "drover 0.4.0"} {
		synctest.Test(t, func(t *testing.T) {
			c := newClusterOf(t, 1, level)
			defer c.close()
			for _, role := range []string{pki.RoleCoordinator, pki.RoleWorker} {
				err := c.joinsWith(role, level-1)
				wantKind(t, "an older "+role, err, errs.Refused)
				if !strings.Contains(err.Error(), "new runs "+oldest) || errs.NextOf(err) == "" {
					t.Errorf("at level %d it is told %v → %s", level, err, errs.NextOf(err))
				}
			}
			if err := c.joinsWith(pki.RoleWorker, level); err != nil {
				t.Errorf("one of level %d: %v", level, err)
			}
		})
	}
}

func TestAHostBelowTheLevelIsHeardButGetsNoOrders(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withHosts("alpha", "beta", "gamma")
		c.run("redis", "alpha")
		c.run("web", "beta")
		c.speaks("beta", 8)
		_, arrival := c.any().Migrate(ctx, api.MigrateRequest{Workload: "redis", To: "beta"})
		_, departure := c.any().Migrate(ctx, api.MigrateRequest{Workload: "web", To: "gamma"})
		_, stop := c.any().Stop(ctx, "web", 0, 0)
		_, protect := c.any().Protect(ctx, "web", everyMinute())
		for what, err := range map[string]error{"an arrival": arrival, "a departure": departure, "a stop": stop, "a protection": protect} {
			if err == nil || !strings.Contains(err.Error(), "host beta runs drover 0.3.0") || !strings.Contains(errs.NextOf(err), "install") {
				t.Errorf("%s: %v → %s", what, err, errs.NextOf(err))
			}
		}
		wait.Sleep(ctx, time.Minute)
		for _, h := range must(c.any().Hosts(ctx))(t) {
			if named := reason.Find(h.Reasons, reason.OlderRelease).Code != ""; h.State != "up" || named != (h.Name == "beta") {
				t.Errorf("%s is %s: %+v", h.Name, h.State, h.Reasons)
			}
		}
		if why := reason.Find(must(c.any().Cluster(ctx))(t).Reasons, reason.OlderRelease); !strings.Contains(why.Text, "host beta: too old") {
			t.Errorf("the status says %+v", why)
		}
		c.succeeds(must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha"}))(t), nil)
		if w := must(c.any().Workload(ctx, "redis"))(t); w.Owner != "gamma" {
			t.Errorf("the drain has chosen %s", w.Owner)
		}
	})
}

func TestAnOldRecordIsLedByAnOldCoordinatorUntilTheLastIsUpgraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const old = protocol.Previous - 1
		c := newClusterOf(t, 3, old)
		defer c.close()
		c2 := c.coordinators["c2"]
		term := c2.node.Term()
		must(0, c.coordinators["c1"].node.HandOverTo(t.Context(), consensus.Peer{Name: "c2", Address: c2.cfg.Advertise}))(t)
		c.waitFor("c1 leads again", func() bool { return c.leader() == c.coordinators["c1"] && c2.node.Term() >= term+2 })
		wait.Sleep(t.Context(), time.Minute)
		if level := c2.node.Level(); level != old {
			t.Errorf("the level is %d, which c1 cannot read", level)
		}
		c.upgrade("c1")
		c.reachesLevel(protocol.Current)
	})
}
