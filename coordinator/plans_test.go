package coordinator

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// ends waits for a plan's end, over whatever changes of leader.
func (c *cluster) ends(name string) api.Plan {
	c.t.Helper()
	var last api.Plan
	c.waitFor("plan "+name+" ends", func() bool {
		return c.any().WatchPlan(c.t.Context(), name, func(p api.Plan) error { last = p; return nil }) == nil
	})
	return last
}

func TestADrainEmptiesAHostThoughTheLeaderDies(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		for _, h := range []string{"alpha", "beta", "gamma"} {
			c.addHost(h).copyFor = 2 * time.Second
		}
		for i := range 6 {
			c.run(fmt.Sprintf("w%d", i), "alpha")
		}
		dry := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", DryRun: true}))(t)
		if dry.Plan != "" || len(dry.Items) != 6 {
			t.Errorf("a dry run says %+v", dry)
		}
		r := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", MaxParallel: 2}))(t)
		c.waitFor("the first has moved", func() bool {
			return len(must(c.any().Migrations(t.Context(), ""))(t)) > 2
		})
		c.kill(c.leader())
		p := c.ends(r.Plan)
		if p.State != api.PlanDone {
			t.Errorf("it ended %s: %+v", p.State, p.Items)
		}
		for i := range 6 {
			if on := c.world.runsOn(fmt.Sprintf("w%d", i)); on != "beta" && on != "gamma" {
				t.Errorf("w%d runs on %q", i, on)
			}
		}
		for _, h := range must(c.any().Hosts(t.Context()))(t) {
			if h.Cordoned != (h.Name == "alpha") {
				t.Errorf("%s is cordoned: %v", h.Name, h.Cordoned)
			}
		}
		_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "w0", To: "alpha"})
		wantKind(t, "a move to a drained host", err, errs.Conflict)
	})
}

func TestPlansThatBeginAtOnceKeepToEachHostsLimit(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("spare-1").judgeFor = 300 * time.Millisecond
		c.addHost("spare-2").judgeFor = 300 * time.Millisecond
		const drains, each = 8, 2
		for i := range drains {
			host := fmt.Sprintf("old-%d", i)
			c.addHost(host)
			for j := range each {
				c.run(fmt.Sprintf("w-%d-%d", i, j), host)
			}
			must(c.any().Cordon(t.Context(), host, true))(t)
		}
		var begun sync.WaitGroup
		for i := range drains {
			begun.Go(func() {
				must(c.any().Drain(t.Context(), api.DrainRequest{Host: fmt.Sprintf("old-%d", i), MaxParallel: 2}))(t)
			})
		}
		begun.Wait()
		for i := range drains {
			if p := c.ends(fmt.Sprintf("drain-old-%d", i)); p.State != api.PlanDone {
				t.Errorf("%s ended %s: %+v", p.Spec.Name, p.State, p.Items)
			}
		}
		all := must(c.any().Migrations(t.Context(), ""))(t)
		if len(all) != drains*each {
			t.Errorf("%d migrations for %d workloads", len(all), drains*each)
		}
		for _, target := range []string{"spare-1", "spare-2"} {
			if n := mostAtOnce(all, target); n != 2 {
				t.Errorf("%d moves at once went to %s, whose limit is 2", n, target)
			}
		}
	})
}

// mostAtOnce returns how many migrations to a host were under way at the same time, by the entries of the log.
func mostAtOnce(all []api.Migration, target string) (most int) {
	for _, m := range all {
		n := 0
		for _, other := range all {
			begun, ended := other.Transitions[0].Index, other.Transitions[len(other.Transitions)-1].Index
			if at := m.Transitions[0].Index; other.Target == target && begun <= at && at < ended {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

func TestAPlanSaysWhatCannotMove(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.run("redis", "alpha")
		beta.findings = []workerapi.Finding{{Check: "cpu", Host: "beta", Verdict: workerapi.NoGo, Detail: "avx512f is missing"}}
		must(c.any().Apply(t.Context(), api.PlanSpec{Name: "p", Migrations: []api.PlanItem{{Workload: "redis", To: "beta"}}}))(t)
		p := c.ends("p")
		if p.State != api.PlanFailed || p.Items[0].State != "failed" || p.Items[0].Reason == "" {
			t.Errorf("it ended %s: %+v", p.State, p.Items)
		}
		if why := reason.Find(p.Items[0].Reasons, reason.DoctorRefuses); !strings.Contains(why.Text, "avx512f is missing") || why.Since.IsZero() || why.Command == "" {
			t.Errorf("it says %+v", p.Items[0].Reasons)
		}
		_, err := c.any().Apply(t.Context(), api.PlanSpec{Name: "q", Migrations: []api.PlanItem{{Workload: "nginx", To: "beta"}}})
		wantKind(t, "a plan with an unknown workload", err, errs.NotFound)
	})
}

// TestAMoveThatCannotBeginYetSaysWhy has a plan name a cordoned host, which may be uncordoned. In a bubble no time would pass if the plan
// tried without a pause.
func TestAMoveThatCannotBeginYetSaysWhy(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		must(c.any().Cordon(t.Context(), "beta", true))(t)
		dry := api.PlanSpec{Name: "p", DryRun: true, Migrations: []api.PlanItem{{Workload: "redis", To: "beta"}}}
		if item := must(c.any().Apply(t.Context(), dry))(t).Items[0]; !strings.Contains(item.Reason, "drover uncordon beta") {
			t.Errorf("its dry run says %+v", item)
		}
		dry.Migrations[0].To = "omega"
		_, err := c.any().Apply(t.Context(), dry)
		wantKind(t, "a dry run with an unknown host", err, errs.NotFound)
		must(c.any().Apply(t.Context(), api.PlanSpec{Name: "p", Migrations: []api.PlanItem{{Workload: "redis", To: "beta"}}}))(t)
		why := func() reason.Reason {
			return reason.Find(must(c.any().Plan(t.Context(), "p"))(t).Items[0].Reasons, reason.WaitsToRetry)
		}
		c.waitFor("it says what it waits for", func() bool { return why().Code != "" })
		first := why()
		time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
		if now := why(); now != first || !strings.Contains(now.Text, "cordoned") || !strings.Contains(now.Command, "drover uncordon beta") {
			t.Errorf("it said %+v, and a minute later %+v", first, now)
		}
		must(c.any().Cordon(t.Context(), "beta", false))(t)
		if p := c.ends("p"); p.State != api.PlanDone {
			t.Errorf("it ended %s: %+v", p.State, p.Items)
		}
	})
}

func TestAPlanIsPausedResumedAndCancelled(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").copyFor = 10 * time.Second
		c.addHost("beta")
		spec := api.PlanSpec{Name: "p", Parallel: 1}
		for i := range 3 {
			name := fmt.Sprintf("w%d", i)
			c.run(name, "alpha")
			spec.Migrations = append(spec.Migrations, api.PlanItem{Workload: name, To: "beta"})
		}
		must(c.any().Apply(t.Context(), spec))(t)
		count := func() int { return len(must(c.any().Migrations(t.Context(), ""))(t)) }
		c.waitFor("it has begun", func() bool { return count() == 1 })
		c.waitFor("the next says that it waits for its turn", func() bool {
			return reason.Find(must(c.any().Plan(t.Context(), "p"))(t).Items[1].Reasons, reason.WaitsForTurn).Code != ""
		})
		must(c.any().SteerPlan(t.Context(), "p", api.PlanPaused))(t)
		time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
		if n := count(); n != 1 {
			t.Errorf("paused, it began %d migrations", n)
		}
		must(c.any().SteerPlan(t.Context(), "p", api.PlanRunning))(t)
		c.waitFor("it goes on", func() bool { return count() == 2 })
		must(c.any().SteerPlan(t.Context(), "p", api.PlanCancelled))(t)
		p := c.ends("p")
		if p.State != api.PlanCancelled || c.world.runsOn("w2") != "alpha" {
			t.Errorf("it ended %s; w2 runs on %s", p.State, c.world.runsOn("w2"))
		}
	})
}

func TestAPlanThatIsStoppedWhileTheDoctorWorksBeginsNoMove(t *testing.T) {
	for _, state := range []api.PlanState{api.PlanPaused, api.PlanCancelled} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			c.addHost("alpha")
			c.addHost("beta").judgeFor = 5 * time.Second
			c.run("db", "alpha")
			must(c.any().Apply(t.Context(), api.PlanSpec{Name: "p", Migrations: []api.PlanItem{{Workload: "db", To: "beta"}}}))(t)
			time.Sleep(2 * time.Second) //nolint:forbidigo // a bubble's time
			must(c.any().SteerPlan(t.Context(), "p", state))(t)
			time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
			if all := must(c.any().Migrations(t.Context(), ""))(t); len(all) > 0 {
				t.Errorf("%s, it began %+v", state, all)
			}
		})
	}
}

func TestAHostThatRebootedLosesItsWorkloadsInTheRecord(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.run("redis", "alpha")
		c.world.mu.Lock()
		alpha.boot, alpha.trees["redis"].state = "boot-2", workload.Lost
		c.world.mu.Unlock()
		c.waitFor("the record knows", func() bool {
			w := must(c.any().Workload(t.Context(), "redis"))(t)
			return w.Status.State == workload.Lost && reason.Find(w.Reasons, reason.WorkloadLost).Command != ""
		})
		c.addHost("beta")
		_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "redis", To: "beta"})
		wantKind(t, "a move of what is lost", err, errs.Conflict)
	})
}

func TestADryRunOfADrainAsksTheDoctor(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta").findings = []workerapi.Finding{{Check: "cpu", Host: "beta", Verdict: workerapi.NoGo, Detail: "avx512f is missing"}}
		c.run("w", "alpha")
		rehearse := func() api.PlanResult {
			return must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", DryRun: true}))(t).Items[0]
		}
		if got := rehearse(); got.State != "skipped" || !strings.Contains(got.Reason, "avx512f is missing") {
			t.Errorf("where the only other host cannot take it: %+v", got)
		}
		c.addHost("gamma")
		if got := rehearse(); got.State != "waiting" || got.To != "gamma" || got.Reason != "" {
			t.Errorf("where another host can: %+v", got)
		}
		if c.world.runsOn("w") != "alpha" {
			t.Error("it moved")
		}
	})
}

func TestNothingStartsOnACordonedHost(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		must(c.any().Cordon(t.Context(), "alpha", true))(t)
		_, err := c.any().Run(t.Context(), api.RunRequest{Spec: workload.Spec{Name: "w", Kind: workload.Run, Command: []string{"true"}}, Host: "alpha"})
		wantKind(t, "a run that names it", err, errs.Conflict)
		if all := must(c.any().Workloads(t.Context()))(t); len(all) > 0 {
			t.Errorf("the record has %+v", all)
		}
	})
}

func TestADrainOfASilentHostDoesNotTakeItForEmpty(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		c.world.mu.Lock()
		alpha.quiet = true
		c.world.mu.Unlock()
		c.waitFor("alpha is silent", func() bool {
			return must(c.any().Workload(t.Context(), "redis"))(t).Status.State == workload.Silent
		})
		if status := must(c.any().Cluster(t.Context()))(t); reason.Find(status.Reasons, reason.HostSilent).Code == "" {
			t.Errorf("the cluster's status says %+v", status.Reasons)
		}
		r := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))(t)
		if reason.Find(r.Reasons, reason.HostSilent).Code == "" {
			t.Errorf("the drain says %+v", r)
		}
		p := c.ends(r.Plan)
		if p.State != api.PlanFailed || reason.Find(p.Reasons, reason.HostSilent).Code == "" || reason.Find(p.Items[0].Reasons, reason.HostSilent).Code == "" {
			t.Errorf("it ended %s: %+v", p.State, p)
		}
		c.world.mu.Lock()
		alpha.quiet = false
		c.world.mu.Unlock()
		c.waitFor("alpha is heard again", func() bool {
			return must(c.any().Workload(t.Context(), "redis"))(t).Status.State == workload.Running
		})
		if p := must(c.any().Plan(t.Context(), r.Plan))(t); len(p.Reasons) > 0 {
			t.Errorf("now the drain says %+v", p.Reasons)
		}
	})
}
