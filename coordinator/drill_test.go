package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/recovery"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// port is a probe of one.
func port(n string) workerapi.Probe { return workerapi.Probe{TCP: n} }

// ofRedis asks for a drill of redis.
func ofRedis(probes ...workerapi.Probe) api.DrillRequest {
	return api.DrillRequest{Workloads: []string{"redis"}, Probing: api.Probing{Probes: probes}}
}

// drill drills workloads, and returns the last word on each.
func (c *cluster) drill(req api.DrillRequest) (map[string]api.DrillResult, error) {
	c.t.Helper()
	last := map[string]api.DrillResult{}
	err := c.any().Drill(c.t.Context(), req, func(p api.DrillProgress) error {
		last[p.Workload] = p.DrillResult
		return nil
	})
	return last, err
}

// several runs and protects workloads on alpha, with points on beta.
func (c *cluster) several(n int) (beta *fakeWorker) {
	c.t.Helper()
	c.addHost("alpha")
	beta = c.addHost("beta")
	for i := range n {
		name := fmt.Sprintf("w%d", i)
		c.run(name, "alpha")
		must(c.any().Protect(c.t.Context(), name, everyMinute()))(c.t)
	}
	c.waitFor("all have points", func() bool {
		all := must(c.any().Workloads(c.t.Context()))(c.t)
		return !slices.ContainsFunc(all, func(w api.Workload) bool { return w.Newest == nil })
	})
	return beta
}

func TestADrillSaysWhatARecoveryWouldComeTo(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		probed := everyMinute()
		probed.Probes, probed.Within = []workerapi.Probe{port("6379")}, time.Minute
		must(c.any().Protect(t.Context(), "redis", probed))(t)
		before := must(c.any().Workload(t.Context(), "redis"))(t)
		first := must(c.drill(ofRedis()))(t)["redis"]
		if first.State != api.DrillPassed || first.Host != "beta" || first.Promised != time.Minute ||
			first.Answered != time.Second || len(first.Probes) != 1 {
			t.Errorf("it passed so: %+v", first)
		}
		if asked := beta.drills.asked[0]; asked.Within != time.Minute || asked.Probes[0].TCP != "6379" {
			t.Errorf("beta was asked for %+v", asked)
		}
		replaced := errs.New(errs.Conflict, "the restore point is just being replaced by a newer one")
		c.world.fail(fault{host: "beta", call: "Drill", err: replaced})
		second := must(c.drill(ofRedis(port("1"))))(t)["redis"]
		if second.State != api.DrillFailed || second.Error == "" || second.Next == "" {
			t.Errorf("it failed so: %+v", second)
		}
		after := must(c.any().Workload(t.Context(), "redis"))(t)
		if after.Epoch != before.Epoch || after.Status.State != workload.Running || len(alpha.drills.asked) > 0 ||
			c.world.runsOn("redis") != "alpha" {
			t.Errorf("the drills have touched it: %+v", after)
		}
		all := must(c.any().Drills(t.Context(), "redis"))(t)
		if len(all) != 2 || all[0].Results[0].State != api.DrillFailed || all[1].Ended.IsZero() ||
			!strings.Contains(all[1].By, "ada") {
			t.Errorf("it is remembered so: %+v", all)
		}
		if none := must(c.any().Drills(t.Context(), "web"))(t); len(none) > 0 {
			t.Errorf("of another workload: %+v", none)
		}
	})
}

func TestDrillsWaitForRoom(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		beta := c.several(10)
		waited := false
		req := api.DrillRequest{Host: "alpha"}
		err := c.any().
			Drill(t.Context(), req, func(p api.DrillProgress) error { waited = waited || p.Waits != ""; return nil })
		if err != nil || !waited || beta.drills.most != recovery.DrillsAtOnce {
			t.Errorf("%d were drilled at once, waited %t: %v", beta.drills.most, waited, err)
		}
		c.world.mu.Lock()
		beta.free, beta.drills.most = workload.TreeNeed(workload.Memory{Distinct: 1 << 20})*2, 0
		c.world.mu.Unlock()
		c.waitFor("that is known",
			func() bool { return c.leader().lead.Load().fleet.Report("beta").Facts.MemoryFree == beta.free })
		if _, err := c.drill(req); err != nil || beta.drills.most != 2 {
			t.Errorf("with memory for two, %d were drilled at once: %v", beta.drills.most, err)
		}
		c.world.mu.Lock()
		beta.free = 1 << 20
		c.world.mu.Unlock()
		c.waitFor("that is known",
			func() bool { return c.leader().lead.Load().fleet.Report("beta").Facts.MemoryFree == 1<<20 })
		r := must(c.drill(api.DrillRequest{Workloads: []string{"w1"}}))(t)["w1"]
		if r.State != api.DrillFailed || !strings.Contains(r.Error, "beta: 1 MiB free") || r.Next == "" {
			t.Errorf("without memory: %+v", r)
		}
	})
}

func TestAnInterruptedDrillEndsOnItsHost(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		beta := c.several(6)
		ctx, cancel := context.WithCancel(t.Context())
		err := c.any().Drill(ctx, api.DrillRequest{Host: "alpha"}, func(p api.DrillProgress) error {
			if p.State == api.DrillRunning {
				cancel()
			}
			return nil
		})
		if err == nil {
			t.Error("it succeeded")
		}
		c.waitFor("nothing is drilled any more",
			func() bool { c.world.mu.Lock(); defer c.world.mu.Unlock(); return beta.drills.now == 0 })
		var last api.Drill
		c.waitFor("that is recorded",
			func() bool { last = must(c.any().Drills(t.Context(), ""))(t)[0]; return !last.Ended.IsZero() })
		for _, r := range last.Results {
			if r.State != api.DrillInterrupted {
				t.Errorf("%s is %s: %s", r.Workload, r.State, r.Error)
			}
		}
		go c.drill(api.DrillRequest{Host: "alpha"})
		c.waitFor("another one runs",
			func() bool { c.world.mu.Lock(); defer c.world.mu.Unlock(); return beta.drills.now > 0 })
		c.kill(c.leader())
		c.waitFor("it has ended with its leader", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			return beta.drills.now == 0
		})
		if r := must(c.any().Drills(t.Context(), ""))(t)[0].Results[0]; r.State != api.DrillInterrupted {
			t.Errorf("the next leader says of it: %+v", r)
		}
	})
}

func TestWhatCannotBeDrilledIsSaidAtOnce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.protected()
		shared := workload.Spec{Name: "shared", Kind: workload.Run, Command: []string{"x"}}
		shared.Volumes = []workload.Volume{{Host: "/srv", Inside: "/srv", Shared: true}}
		must(c.any().Run(t.Context(), api.RunRequest{Spec: shared, Host: "alpha"}))(t)
		c.run("plain", "alpha")
		long, gone, elsewhere := ofRedis(), ofRedis(), ofRedis()
		long.Within, gone.Point, elsewhere.To = 24*time.Hour, time.Now().Add(-time.Hour), "delta"
		for what, ask := range map[string]struct {
			req  api.DrillRequest
			want errs.Kind
		}{
			"nothing":               {api.DrillRequest{}, errs.Invalid},
			"two things":            {api.DrillRequest{Workloads: []string{"redis"}, Host: "alpha"}, errs.Invalid},
			"twice the same":        {api.DrillRequest{Workloads: []string{"redis", "redis"}}, errs.Invalid},
			"what there is not":     {api.DrillRequest{Workloads: []string{"redis", "web"}}, errs.NotFound},
			"of no host":            {api.DrillRequest{Host: "delta"}, errs.NotFound},
			"on no host":            {elsewhere, errs.NotFound},
			"a host without any":    {api.DrillRequest{Host: "beta"}, errs.NotFound},
			"without points":        {api.DrillRequest{Workloads: []string{"plain"}}, errs.Refused},
			"with a shared volume":  {api.DrillRequest{Workloads: []string{"shared"}}, errs.Refused},
			"a probe by name":       {ofRedis(port("db:1")), errs.Invalid},
			"probes for a long day": {long, errs.Invalid},
		} {
			_, err := c.drill(ask.req)
			wantKind(t, what, err, ask.want)
		}
		if all := must(c.any().Drills(t.Context(), ""))(t); len(all) > 0 {
			t.Errorf("it is remembered: %+v", all)
		}
		r := must(c.drill(gone))(t)["redis"]
		if r.State != api.DrillFailed || !strings.Contains(r.Error, "no restore point that is as old") {
			t.Errorf("from a time before its points: %+v", r)
		}
	})
}

func TestAPointOnTheWorkloadsOwnHostProvesNothing(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.protected()
		c.addHost("gamma")
		c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID)
		c.waitFor("another host has a point", func() bool { n := c.newest(); return n != nil && n.Hosts[0] != "beta" })
		c.world.mu.Lock()
		beta.points.kept["redis"] = []workerapi.Point{
			{Workload: "redis", Epoch: migration.Epoch(2), Time: time.Now().Add(time.Second), Dir: "/points/own"},
		}
		c.world.mu.Unlock()
		if r := must(c.drill(ofRedis()))(t)["redis"]; r.State != api.DrillPassed || r.Host == "beta" {
			t.Errorf("it was drilled so: %+v", r)
		}
	})
}

func TestANamedPointIsDrilledOnTheWorkloadsOwnHostIfNoOtherHasIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.protected()
		c.addHost("gamma")
		c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID)
		c.waitFor("another host has a point", func() bool { n := c.newest(); return n != nil && n.Hosts[0] != "beta" })
		req := ofRedis()
		req.Point = time.Now().Add(-time.Hour)
		c.world.mu.Lock()
		beta.points.kept["redis"] = []workerapi.Point{{Workload: "redis", Epoch: 1, Time: req.Point, Dir: "/points/own"}}
		c.world.mu.Unlock()
		if r := must(c.drill(req))(t)["redis"]; r.State != api.DrillPassed || r.Host != "beta" {
			t.Errorf("it was drilled so: %+v", r)
		}
	})
}

func TestADrillTakesAPointThatIsApartIfOnlyItsOwnHostHasABetterOne(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.protected()
		c.addHost("gamma")
		c.run("db", "beta")
		c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID)
		c.waitFor("another host has a point", func() bool { n := c.newest(); return n != nil && n.Hosts[0] != "beta" })
		c.world.mu.Lock()
		for _, h := range c.world.hosts {
			for i := range h.points.kept["redis"] {
				p := &h.points.kept["redis"][i]
				p.With, p.Apart = []string{"db"}, true
			}
		}
		beta.points.kept["redis"] = []workerapi.Point{{Workload: "redis", Epoch: 1, Time: time.Now().Add(-time.Minute), Dir: "/points/own"}}
		c.world.mu.Unlock()
		if r := must(c.drill(ofRedis()))(t)["redis"]; r.State != api.DrillPassed || r.Host == "beta" {
			t.Errorf("it was drilled so: %+v", r)
		}
	})
}

func TestADrillWaitsAWhileForTheHostOfItsPoint(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.protected()
		c.cut("beta", true)
		if r, _ := c.drill(ofRedis()); r["redis"].State != api.DrillFailed || !strings.Contains(r["redis"].Error, "beta") {
			t.Errorf("with a host that stays away: %+v", r)
		}
		var last api.DrillResult
		err := c.any().Drill(t.Context(), ofRedis(), func(p api.DrillProgress) error {
			if last = p.DrillResult; p.Waits != "" {
				c.cut("beta", false)
			}
			return nil
		})
		if err != nil || last.State != api.DrillPassed {
			t.Errorf("with a host that comes back: %+v, %v", last, err)
		}
	})
}

func TestADrillChoosesAgainIfItsHostLosesThePointMeanwhile(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.protected()
		gamma := c.addHost("gamma")
		p := everyMinute("beta", "gamma")
		p.Copies = 2
		c.protect(p)
		c.waitFor("both have a point", func() bool { n := c.newest(); return n != nil && len(n.Hosts) == 2 })
		setFree := func(free int64) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			beta.free, gamma.free = free, free
		}
		setFree(1 << 20)
		c.waitFor("neither has room", func() bool {
			fleet := c.leader().lead.Load().fleet
			return fleet.Report("beta").Facts.MemoryFree+fleet.Report("gamma").Facts.MemoryFree == 2<<20
		})
		first := ""
		var last api.DrillResult
		err := c.any().Drill(t.Context(), ofRedis(), func(p api.DrillProgress) error {
			if last = p.DrillResult; first == "" && p.Waits != "" {
				first = p.Host
				c.world.mu.Lock()
				delete(c.world.hosts[first].points.kept, "redis")
				c.world.mu.Unlock()
				setFree(1 << 30)
			}
			return nil
		})
		if err != nil || last.State != api.DrillPassed || first == "" || last.Host == first {
			t.Errorf("it waited for %s, and ended so: %+v, %v", first, last, err)
		}
	})
}

func TestTheMembersOfASetAreDrilledTogetherIfOneHostHasTheirPoints(t *testing.T) {
	for hostOfDB, sideBySide := range map[string]bool{"beta": false, "gamma": true} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			c.withHosts("alpha", "beta", "gamma")
			hosts := map[string]string{"redis": "beta", "db": hostOfDB}
			for name, host := range hosts {
				c.run(name, "alpha")
				must(c.any().Protect(t.Context(), name, everyMinute(host)))(t)
				c.waitFor("it has a point", func() bool { return must(c.any().Workload(t.Context(), name))(t).Newest != nil })
			}
			set := api.LabelRequest{Workloads: []string{"redis", "db"}, Set: map[string]string{api.SetLabel: "site"}}
			must(0, c.any().Label(t.Context(), set))(t)

			last := must(c.drill(ofRedis(port("6379"))))(t)
			for name, host := range hosts {
				if r := last[name]; r.State != api.DrillPassed || r.Host != host {
					t.Errorf("%s, with its points on %s: %+v", name, host, r)
				}
			}
			if len(last["redis"].Probes) != 1 || len(last["db"].Probes) != 0 {
				t.Errorf("the probe was for redis alone: %+v", last)
			}
			// A fake worker drills the members of one call in turn, each for a second.
			if gap := last["db"].Began.Sub(last["redis"].Began).Abs(); (gap < time.Second) != sideBySide {
				t.Errorf("with the points of db on %s, they began %s apart", hostOfDB, gap)
			}
		})
	}
}
