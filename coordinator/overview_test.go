package coordinator

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/testenv/bench/sample"
	workerapi "drover/worker/api"
)

// awaitHealth waits until the cluster's health reads as want.
func (c *cluster) awaitHealth(want string) {
	c.t.Helper()
	got := ""
	defer func() { c.t.Log(got) }()
	c.waitFor("the health is "+want, func() bool {
		h, err := c.any().Health(c.t.Context())
		got = string(h.Status)
		for _, check := range h.Checks {
			if got += "; " + check.Code; check.Muted != nil {
				got += " muted"
			}
			for _, p := range check.Problems {
				got += " " + p.String()
			}
		}
		return err == nil && !h.Partial && got == want
	})
}

// awaitCause waits until the explanation of a thing has a code.
func (c *cluster) awaitCause(name, code string) api.Cause {
	c.t.Helper()
	var causes []api.Cause
	c.waitFor(name+" is explained by "+code, func() bool {
		e := must(c.any().Explain(c.t.Context(), name))(c.t)
		causes = slices.DeleteFunc(e.Causes, func(o api.Cause) bool { return o.Code != code })
		return len(causes) > 0
	})
	return causes[0]
}

func (c *cluster) setQuiet(h *fakeWorker, quiet bool) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	h.quiet = quiet
}

func (c *cluster) muteSilence(d time.Duration) error {
	_, err := c.any().Mute(c.t.Context(), api.MuteRequest{Code: reason.HostSilent, For: d})
	return err
}

func TestEveryViewGivesTheSameReasonForADeadHost(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.keepRecoveryKeyApart()
		alpha, _ := c.protected()
		c.awaitHealth("ok")
		c.burns(alpha)
		want := c.awaitCause("alpha", reason.HostSilent).Reason
		o := must(c.any().Overview(ctx, api.OverviewQuery{Audit: true}))(t)
		for view, got := range map[string]reason.Reason{
			"show": must(c.any().Hosts(ctx))(t)[0].Reasons[0], "status": o.Cluster.Reasons[0],
			"row": o.Hosts[0].Reasons[0], "health": o.Health.Checks[0].Problems[0].Reason,
		} {
			if fmt.Sprint(got) != fmt.Sprint(want) {
				t.Errorf("%s says %+v, explain %+v", view, got, want)
			}
		}
		if o.Health.Status != api.HealthError || o.Health.Checks[0].Count != 1 || o.Audit[0].On != "redis" {
			t.Errorf("%+v", o)
		}
		must(c.recover(off))(t)
		if left := must(c.any().Workload(ctx, "redis"))(t).Copies; len(left) != 1 || left[0].State != workload.Silent {
			t.Errorf("the copy on the dead host is shown as %+v", left)
		}
	})
}

func TestAMuteEndsWhenItGetsWorseRunsOutOrIsFixed(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		const loud, muted = "warning; host-silent host/alpha", "ok; host-silent muted host/alpha"
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		wantKind(t, "nothing to mute", c.muteSilence(time.Hour), errs.NotFound)
		wantKind(t, "a negative time", c.muteSilence(-time.Hour), errs.Invalid)
		gone := func() {
			c.waitFor("the mute is gone", func() bool { return len(c.leader().node.View().Mutes) == 0 })
		}
		c.setQuiet(alpha, true)
		c.awaitHealth(loud)
		for _, end := range []func(){
			func() { must(0, c.muteSilence(0))(t) },
			func() { must(0, c.muteSilence(10*time.Second))(t) },
			func() {
				c.setQuiet(beta, true)
				c.awaitHealth(loud + " host/beta")
				gone()
				c.setQuiet(beta, false)
			},
			func() {
				c.setQuiet(alpha, false)
				c.awaitHealth("ok")
				c.setQuiet(alpha, true)
				c.awaitHealth(muted) // it only flaps
				c.setQuiet(alpha, false)
				wait.Sleep(t.Context(), health.FixedAfter)
				gone()
				c.setQuiet(alpha, true)
			},
		} {
			must(0, c.muteSilence(time.Hour))(t)
			c.awaitHealth(muted)
			end()
			c.awaitHealth(loud)
		}
	})
}

func TestAMuteOutlivesItsLeaderAndHealthTheMajority(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.setQuiet(c.addHost("alpha"), true)
		c.awaitHealth("warning; host-silent host/alpha")
		must(0, c.muteSilence(time.Hour))(t)
		first := c.leader()
		c.kill(first)
		c.awaitHealth("warning; coordinator-silent coordinator/" + first.cfg.Name + "; host-silent muted host/alpha")
		c.awaitCause(first.cfg.Name, reason.CoordinatorSilent)
		c.kill(c.leader())
		c.waitFor("the last one says that it is alone", func() bool {
			for name := range c.coordinators {
				if h, err := c.api(name).Health(t.Context()); err == nil {
					return h.Partial && h.Status == api.HealthError && h.Checks[0].Code == reason.NoMajority
				}
			}
			return false
		})
	})
}

func TestExplainFollowsAMaintenanceToTheWorkloadThatCannotMove(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta").findings = []workerapi.Finding{{Check: "cpu", Verdict: workerapi.NoGo, Detail: "no avx512f"}}
		c.run("redis", "alpha")
		_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "redis", To: "beta"})
		wantKind(t, "the move", err, errs.Refused)
		c.awaitCause("redis", reason.MoveRefused)
		must(c.any().Maintain(t.Context(), reboots("alpha"), false))(t)
		c.awaitCause("m", reason.DrainFailed)
		for _, name := range []string{"m", "alpha", "workload/redis"} {
			if why := c.awaitCause(name, reason.NoHostFits); !strings.Contains(why.Text, "avx512f") {
				t.Errorf("%s: %+v", name, why)
			}
		}
		audit := fmt.Sprint(must(c.any().Overview(t.Context(), api.OverviewQuery{Audit: true}))(t).Audit)
		if !strings.Contains(audit, "m of alpha") || strings.Contains(audit, "reboot") {
			t.Errorf("viewers should read of the maintenance, and not its command: %s", audit)
		}
		c.run("beta", "beta")
		for name, want := range map[string]errs.Kind{
			"beta": errs.Conflict, "": errs.NotFound, "host/redis": errs.NotFound, "thing/redis": errs.Invalid,
		} {
			_, err := c.any().Explain(t.Context(), name)
			wantKind(t, name, err, want)
		}
	})
}

func TestCopiesDrillsAndExitsHaveReasons(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.leaveCopy()
		c.awaitCause("redis", reason.CopyLeft)
		c.awaitCause("alpha", reason.CopyLeft)
		time.Sleep(time.Minute) //nolint:forbidigo // in a bubble's time
		c.awaitHealth("ok")     // it was asked for
		_, err := c.any().Mute(t.Context(), api.MuteRequest{Code: "copy-lft"})
		wantKind(t, "unmute a misspelled code", err, errs.Invalid)
		must(c.any().Protect(t.Context(), "redis", everyMinute()))(t)
		for _, state := range []api.DrillState{api.DrillFailed, api.DrillInterrupted, api.DrillPassed} {
			result := api.DrillResult{DrillReport: workerapi.DrillReport{Workload: "redis"}, State: state}
			drill := api.Drill{ID: string(state), Ended: time.Now(), Results: []api.DrillResult{result}}
			must(c.leader().node.Propose(t.Context(), "ada", record.DrillPut{Drill: drill}))(t)
			if why := c.why(reason.DrillFailed); (why.Code == "") != (state == api.DrillPassed) {
				t.Errorf("after a drill that has %s: %+v", state, why)
			}
		}
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		c.awaitCause("redis", reason.WorkloadExited)
	})
}

// TestWatchingFigures prints what watching costs; make bench-watching runs it with 10,000 workloads. The figures
// count both ends of the connection. A look takes no simulated time, so it is shared only where the test arranges that.
func TestWatchingFigures(t *testing.T) {
	inFleet(t, *fleetHosts, func(t *testing.T, f *manyHosts) {
		const calls = 20
		c := f.api(f.leader().cfg.Name)
		measure := func(what string, call func()) {
			runtime.GC()
			sample.Print(what, "ms", 1000*processorSeconds(func() {
				for range calls {
					call()
				}
			})/calls)
		}
		overview := func(rows int) {
			if o := must(c.Overview(t.Context(), api.OverviewQuery{Rows: rows}))(t); o.Matched.Workloads != 10*len(f.hosts) {
				t.Errorf("it has %+v", o.Matched)
			}
		}
		t.Logf("%d hosts, %d workloads", len(f.hosts), 10*len(f.hosts))
		measure("an overview with a new look", func() { overview(0) })
		f.leader().lead.Load().health.ReuseAtLeast(time.Hour)
		overview(0)
		measure("an overview from a shared look", func() { overview(0) })
		measure("the same with all rows", func() { overview(api.AllRows) })
		measure("explain", func() { must(c.Explain(t.Context(), "h-00000"))(t) })
	})
}

func TestAnOverviewKnowsEndedSilencesAndIgnoresCase(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.awaitHealth("ok")
		c.setQuiet(alpha, true)
		c.awaitCause("alpha", reason.HostSilent)
		c.setQuiet(alpha, false)
		c.waitFor("the silence is known", func() bool {
			o := must(c.any().Overview(t.Context(), api.OverviewQuery{Match: "ALPHA", Ends: true}))(t)
			return len(o.Hosts) == 1 && len(o.Silences) == 1 && o.Silences[0].Host == "alpha"
		})
	})
}
