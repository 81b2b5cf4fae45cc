package coordinator

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// shows returns what the leader says of redis: its host, its state and its copies.
func (c *cluster) shows() string {
	all := must(c.any().Workloads(c.t.Context()))(c.t)
	if len(all) == 0 {
		return "nothing"
	}
	text := fmt.Sprintf("%s %s", all[0].Owner, all[0].Status.State)
	for _, left := range all[0].Copies {
		text += fmt.Sprintf(", %s %s", left.Host, left.State)
	}
	return text
}

// heldBack stops a host's own heartbeats, and makes one that reaches the leader only when deliver is called.
func (c *cluster) heldBack(h *fakeWorker) (deliver func()) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	h.quiet = true
	hb := api.Heartbeat{Facts: h.facts(), Workloads: h.statuses()}
	return func() {
		if _, _, err := c.leader().lead.Load().heartbeats.HearHost(hb, 0); err != nil {
			c.t.Fatal(err)
		}
	}
}

func TestWhatAnOrderHasReportedIsShownThoughAnOlderHeartbeatArrives(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		ctx, ask := t.Context(), c.any()
		move := func(to string, source migration.FinalState) {
			c.finish(c.migrate("redis", to, workerapi.MoveOptions{Probation: time.Millisecond, SourceFinalState: source}).ID)
		}
		for _, step := range []struct {
			order string
			do    func()
			want  string
		}{
			{"run", func() { c.run("redis", "alpha") }, "alpha running"},
			{"checkpoint", func() { must(ask.Checkpoint(ctx, "redis", "/c", migration.Stopped))(t) }, "alpha stopped"},
			{"continue", func() { must(ask.Continue(ctx, "redis", api.ContinueOptions{}))(t) }, "alpha running"},
			{"migrate", func() { move("beta", migration.Dead) }, "beta running"},
			{"migrate and leave a copy", func() { move("alpha", migration.Stopped) }, "alpha running, beta fenced"},
			{"rm the copy", func() { must(ask.Remove(ctx, "redis", api.RemoveOptions{Host: "beta"}))(t) }, "alpha running"},
			{"stop", func() { must(ask.Stop(ctx, "redis", 0, 0))(t) }, "alpha exited"},
			{"restore", func() { must(ask.Restore(ctx, "redis", "beta", "/c", ""))(t) }, "beta running, alpha exited"},
			{"rm", func() { must(ask.Remove(ctx, "redis", api.RemoveOptions{Force: true}))(t) }, "nothing"},
			{"run again", func() { c.run("redis", "alpha") }, "alpha running"},
		} {
			late := []func(){c.heldBack(alpha), c.heldBack(beta)}
			step.do()
			for arrived := range 3 { // a host repeats a heartbeat whose reply was lost
				if got := c.shows(); got != step.want {
					t.Errorf("after %s and %d older heartbeats: %s, want %s", step.order, arrived, got, step.want)
				}
				late[0]()
				late[1]()
			}
			synctest.Wait()
			c.heldBack(alpha)()
			c.heldBack(beta)()
		}
	})
}

func TestAChangeAfterAnOrderIsShownWithTheNextHeartbeat(t *testing.T) {
	for beats, reachable := range map[int]bool{1: true, 2: false} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			alpha := c.addHost("alpha")
			c.heldBack(alpha)
			c.run("redis", "alpha")
			if !reachable {
				c.world.fail(fault{host: "alpha", call: "Workloads", times: 100})
			}
			c.world.mu.Lock()
			alpha.trees["redis"].state = workload.Stopped
			c.world.mu.Unlock()
			for range beats {
				c.heldBack(alpha)()
				synctest.Wait() // alpha was asked again
			}
			if got := c.shows(); got != "alpha stopped" {
				t.Errorf("after %d heartbeats: %s", beats, got)
			}
		})
	}
}

func TestARecoveryDoesNotSayThatACopyRunsOnTheHostThatIsOff(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.burns(alpha)
		for range 2 { // the second one finds it recovered
			if left := must(c.recover(off))(t).Workload.Copies; len(left) != 1 || left[0].State != workload.Silent {
				t.Errorf("its copies are %+v", left)
			}
		}
	})
}

func TestAnOrderEndsTheReuseOfTheFleetsSnapshot(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		l := c.leader().lead.Load()
		l.health.ReuseAtLeast(time.Hour) // as for a huge fleet
		must(c.any().Health(t.Context()))(t)
		c.run("redis", "alpha")
		age := l.status.Age()
		if o := must(c.any().Overview(t.Context(), api.OverviewQuery{}))(t); len(o.Workloads) != 1 {
			t.Errorf("the overview has the workloads %+v", o.Workloads)
		}
		if l.status.Age() != age {
			t.Error("a look at the overview has ended the reuse too")
		}
	})
}
