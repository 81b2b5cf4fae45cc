package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// withHosts adds hosts, and returns when the leader has heard them and the record has the newest format.
func (c *cluster) withHosts(names ...string) {
	for _, name := range names {
		c.addHost(name)
	}
	c.waitFor("the cluster is ready", func() bool {
		return must(c.any().Cluster(c.t.Context()))(c.t).Format == protocol.Current &&
			!slices.ContainsFunc(must(c.any().Hosts(c.t.Context()))(c.t), func(h api.Host) bool { return h.LastSeen.IsZero() })
	})
}

func (c *cluster) succeeds(r api.DrainReport, err error) {
	c.t.Helper()
	if p := c.ends(must(r, err)(c.t).Plan); p.State != api.PlanDone {
		c.t.Fatalf("%s ended %s: %+v", r.Plan, p.State, p.Items)
	}
}

// overlap says whether two migrations were between two phases at the same time, by the entries of the log.
func overlap(all []api.Migration, from, to migration.Phase) bool {
	at := func(m api.Migration, p migration.Phase) uint64 {
		return m.Transitions[slices.IndexFunc(m.Transitions, func(t api.Transition) bool { return t.Phase == p })].Index
	}
	return slices.ContainsFunc(all, func(a api.Migration) bool {
		return slices.ContainsFunc(all, func(b api.Migration) bool { return at(a, from) < at(b, from) && at(b, from) < at(a, to) })
	})
}

func TestHostsAreDrainedTogetherAndGetTheirWorkloadsBack(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, hosts := t.Context(), []string{"alpha", "beta"}
		c.withHosts("alpha", "beta", "gamma")
		for i := range 6 {
			c.run(fmt.Sprint("w", i), hosts[i%2])
		}
		stop := func() api.StopReport { return must(c.any().CheckStop(ctx, api.StopCheck{Hosts: hosts}))(t) }
		if r := stop(); r.OK || r.Reasons[0].Code != reason.HostInUse {
			t.Errorf("before the drain: %+v", r)
		}
		req := api.DrainRequest{Host: "beta", Also: hosts, DryRun: true}
		dry := must(c.any().Drain(ctx, req))(t)
		if dry.Forecast.Moves != 6 || slices.ContainsFunc(dry.Items, func(i api.PlanResult) bool { return i.To != "gamma" }) {
			t.Errorf("a dry run says %+v", dry)
		}
		req.DryRun = false
		drain := must(c.any().Drain(ctx, req))(t)
		c.waitFor("moves keep the hosts from stopping", func() bool { return reason.Find(stop().Reasons, reason.WaitsForMigration).Code != "" })
		_, err := c.any().Return(ctx, api.ReturnRequest{Hosts: hosts})
		wantKind(t, "a return during the drain", err, errs.Conflict)
		c.succeeds(drain, nil)
		all := must(c.any().Migrations(ctx, ""))(t)
		if len(all) != 6 || !overlap(all, migration.Copying, migration.Frozen) || overlap(all, migration.Frozen, migration.Committed) {
			t.Errorf("six moves should copy together and cut over one by one: %+v", all)
		}
		if r := stop(); !r.OK || len(r.Uncordoned) > 0 {
			t.Errorf("after the drain: %+v", r)
		}

		c.withHosts("delta", "epsilon")
		c.finish(c.migrate("w5", "delta", workerapi.MoveOptions{}).ID) // somebody wants it there
		c.succeeds(c.any().Drain(ctx, api.DrainRequest{Host: "gamma"}))
		dry = must(c.any().Return(ctx, api.ReturnRequest{Hosts: hosts, DryRun: true}))(t)
		if f := dry.Forecast; f.Moves != 5 || dry.Items[0].Reason != "" || len(stop().Uncordoned) > 0 {
			t.Errorf("a dry run says %+v, %+v", dry, f)
		}
		c.succeeds(c.any().Return(ctx, api.ReturnRequest{Hosts: hosts}))
		for i, want := range []string{"alpha", "beta", "alpha", "beta", "alpha", "delta"} {
			if on := c.world.runsOn(fmt.Sprint("w", i)); on != want {
				t.Errorf("w%d runs on %s, not on %s", i, on, want)
			}
		}
		if r := must(c.any().Return(ctx, api.ReturnRequest{Hosts: []string{"alpha", "gamma"}}))(t); r.Plan != "" {
			t.Errorf("what is at home is returned again: %+v", r)
		}
	})
}

func TestAGroupsRulesHoldOverAllPlans(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, apart, one := t.Context(), api.ApartByHost, 1
		c.withHosts("alpha", "beta")
		must(c.any().SetGroup(ctx, api.GroupChange{Name: "web", Apart: &apart, Moving: &one}))(t)
		var runs sync.WaitGroup
		for _, name := range []string{"a", "b"} {
			spec := workload.Spec{Name: name, Kind: workload.Run, Command: []string{"nginx"}}
			runs.Go(func() { must(c.any().Run(ctx, api.RunRequest{Spec: spec, Group: "web"}))(t) })
		}
		runs.Wait()
		web := func() api.WorkloadGroup { return must(c.any().Groups(ctx))(t)[0] }
		if g := web(); len(g.Members) != 2 || len(g.Reasons) > 0 {
			t.Fatalf("started together: %+v", g)
		}
		c.withHosts("gamma", "delta")
		first := must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha"}))(t)
		c.succeeds(c.any().Drain(ctx, api.DrainRequest{Host: "beta"}))
		c.succeeds(first, nil)
		if all := must(c.any().Migrations(ctx, ""))(t); overlap(all, migration.Admitted, migration.Done) || len(web().Reasons) > 0 {
			t.Errorf("after two drains: %+v, %+v", web(), all)
		}
		m := c.migrate("a", c.world.runsOn("b"), workerapi.MoveOptions{})
		_, err := c.any().Migrate(ctx, api.MigrateRequest{Workload: "b", To: m.Source})
		wantKind(t, "a second move by hand", err, errs.Conflict)
		c.finish(m.ID)
		if g := web(); reason.Find(g.Reasons, reason.GroupNotApart).Code == "" {
			t.Errorf("on one host: %+v", g)
		}
		_, err = c.any().SetGroup(ctx, api.GroupChange{Name: "db", Add: []string{"a"}})
		wantKind(t, "a second group", err, errs.Conflict)
		must(c.any().SetGroup(ctx, api.GroupChange{Name: "web", Dissolve: true}))(t)
		if all := must(c.any().Groups(ctx))(t); len(all) > 0 {
			t.Errorf("left: %+v", all)
		}
	})
}

func TestTheFleetsLimitHoldsOverAllPlans(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta", "gamma", "delta")
		c.run("a", "alpha")
		c.run("b", "beta")
		must(c.any().LimitPlans(t.Context(), api.PlanLimit{Moves: 1}))(t)
		first := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))(t)
		c.succeeds(c.any().Drain(t.Context(), api.DrainRequest{Host: "beta"}))
		c.succeeds(first, nil)
		all := must(c.any().Migrations(t.Context(), ""))(t)
		if overlap(all, migration.Admitted, migration.Committed) || !overlap(all, migration.Admitted, migration.Done) {
			t.Errorf("the second move should begin in the probation of the first: %+v", all)
		}
	})
}

func TestTheOnlyRestorePointsKeepAHostFromStopping(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("redis", "alpha")
		c.protect(everyMinute("beta"))
		c.waitFor("beta is in use", func() bool {
			r := must(c.any().CheckStop(t.Context(), api.StopCheck{Hosts: []string{"beta"}}))(t)
			return !r.OK && r.Reasons[0].Code == reason.HostInUse
		})
	})
}

func TestTheOnlyIntactRestorePointKeepsAHostFromStopping(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		gamma := c.addHost("gamma")
		c.run("redis", "alpha")
		twice := everyMinute("beta", "gamma")
		twice.Copies, twice.Every = 2, time.Hour
		c.protect(twice)
		mayStop := func(host string) bool {
			return must(c.any().CheckStop(t.Context(), api.StopCheck{Hosts: []string{host}}))(t).OK
		}
		c.waitFor("both have the point", func() bool { return len(c.newest().Hosts) == 2 && mayStop("beta") })
		c.world.mu.Lock()
		gamma.points.kept["redis"][0].Damage = "bits"
		c.world.mu.Unlock()
		c.waitFor("only gamma may stop", func() bool { return !mayStop("beta") && mayStop("gamma") })
	})
}

func TestWorkloadsWithLargeVolumesDoNotAllShareALink(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").carries = 100 << 30
		c.withHosts("beta", "gamma", "delta")
		for i := range 6 {
			c.run(fmt.Sprint("w", i), "alpha")
		}
		c.succeeds(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))
		all := must(c.any().Migrations(t.Context(), ""))(t)
		for i, m := range all { // as if all went to one host, and ended with their copy
			all[i].Target, all[i].Transitions = "any", m.Transitions[:3]
		}
		if n := mostAtOnce(all, "any"); n > 2 {
			t.Errorf("%d copied at once", n)
		}
	})
}

func TestWhatTheSourceObjectsToIsSaidOnceForAllHosts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").objects = []workerapi.Finding{{Check: "io_uring", Verdict: workerapi.NoGo, Detail: "a ring"}}
		c.withHosts("beta", "gamma")
		c.run("redis", "alpha")
		dry := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", DryRun: true}))(t)
		p := c.ends(must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))(t).Plan)
		if why := p.Items[0].Reason; p.State != api.PlanFailed || strings.Count(why, "a ring") != 1 || dry.Items[0].Reason != why {
			t.Errorf("the drain ended %s: %s; its dry run said %+v", p.State, why, dry.Items)
		}
	})
}

func TestALabelThatNoHostHasIsPointedOut(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha")
		if err := c.any().Label(t.Context(), api.LabelRequest{Hosts: []string{"alpha"}, Set: map[string]string{"rack": "a1"}}); err != nil {
			t.Fatal(err)
		}
		for apart, want := range map[string]int{"rak": 1, "rack": 0, api.ApartByHost: 0, "": 0} {
			if g := must(c.any().SetGroup(t.Context(), api.GroupChange{Name: "web", Apart: &apart}))(t); len(g.Reasons) != want {
				t.Errorf("--apart %s: %+v", apart, g.Reasons)
			}
		}
	})
}

func TestAHostThatHasNotReportedYetCannotBeSwitchedOff(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.enter("mute", "worker", "mute:7202")
		r := must(c.any().CheckStop(t.Context(), api.StopCheck{Hosts: []string{"mute"}}))(t)
		if r.OK || r.Reasons[0].Code != reason.WaitsForHost {
			t.Errorf("%+v", r)
		}
	})
}
