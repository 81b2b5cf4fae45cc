package coordinator

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestNeitherOfTwoMachinesThatSpeakForAHostIsBelieved(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		set := func(copied string) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			alpha.copied = copied
		}
		state := func() api.Host { return must(c.any().Hosts(t.Context()))(t)[0] }
		time.Sleep(2 * fleet.SettledAfter) //nolint:forbidigo // a bubble's time
		set("boot-of-the-copy")
		c.waitFor("it is seen", func() bool { return state().State != "up" })
		if why := state().Reasons; len(why) != 1 || why[0].Code != reason.HostDoubled {
			t.Errorf("the host's reasons are %+v", why)
		}
		_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "redis", To: "beta"})
		wantKind(t, "a move away", err, errs.Unavailable)
		if err := c.restore("beta", images); errs.KindOf(err) == errs.Failed || err == nil {
			t.Errorf("a restore elsewhere: %v", err)
		}
		if on := c.world.runsOn("redis"); on != "alpha" {
			t.Errorf("it runs on %q", on)
		}
		set("")
		c.waitFor("the host is believed again", func() bool { return state().State == "up" })
		if w := must(c.any().Workload(t.Context(), "redis"))(t); w.Status.State != workload.Running || w.Owner != "alpha" {
			t.Errorf("the workload is %s on %s", w.Status.State, w.Owner)
		}
	})
}

func TestACopyOfTheTargetIsNoProofThatTheTreeDied(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.run("redis", "alpha")
		time.Sleep(2 * fleet.SettledAfter) //nolint:forbidigo // a bubble's time
		id := c.migrate("redis", "beta", workerapi.MoveOptions{Probation: 20 * time.Second}).ID
		c.reaches(id, "RELEASED")
		c.world.mu.Lock()
		beta.copied = "boot-of-the-copy"
		c.world.mu.Unlock()
		time.Sleep(15 * time.Second) //nolint:forbidigo // a bubble's time
		if on := c.world.runsOn("redis"); on != "beta" {
			t.Errorf("it runs on %q", on)
		}
		c.world.mu.Lock()
		beta.copied = ""
		c.world.mu.Unlock()
		if m := c.finish(id); m.Phase != "DONE" {
			t.Errorf("the move ended %s: %s", m.Phase, m.Reason)
		}
	})
}
