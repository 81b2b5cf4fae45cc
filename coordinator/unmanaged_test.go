package coordinator

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

func (h *fakeWorker) Unmanaged(context.Context) ([]workerapi.Service, error) {
	return call(h, "Unmanaged", func() ([]workerapi.Service, error) {
		return h.services, nil
	})
}

func (h *fakeWorker) ExamineAll(_ context.Context, specs []workload.Spec, f func(workerapi.Examined) error) error {
	for _, spec := range specs {
		inv := workerapi.Inventory{Workload: spec.Name, Host: h.name, Spec: spec, Findings: h.examined[spec.Name]}
		if err := f(workerapi.Examined{Name: spec.Name, Inventory: inv}); err != nil {
			return err
		}
	}
	return nil
}

func (*modelHost) Stale(context.Context) (map[string][]string, error) { return nil, nil }

func (*modelHost) Unmanaged(context.Context) ([]workerapi.Service, error) { return nil, nil }

func (*modelHost) ExamineAll(context.Context, []workload.Spec, func(workerapi.Examined) error) error {
	return nil
}

// startUnits makes units run on a host, without drover.
func (c *cluster) startUnits(host string, names ...string) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	h := c.world.hosts[host]
	for _, name := range names {
		name += ".service"
		h.services = append(slices.Clip(h.services), workerapi.Service{Name: name, Kind: workerapi.ServiceUnit, Find: workload.Find{Unit: name}})
	}
}

func (c *cluster) changeUnmanaged(change api.UnmanagedChange) api.UnmanagedRules {
	c.t.Helper()
	return must(c.any().ChangeUnmanaged(c.t.Context(), change))(c.t)
}

func patchOf(hosts ...string) api.MaintenanceSpec {
	return api.MaintenanceSpec{Hosts: hosts, AtOnce: 1, Command: "true", NoReboot: true, Timeout: time.Minute}
}

func TestANewClusterLetsNoHostGoDownUnderUnmanagedServices(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, alpha := t.Context(), []string{"alpha"}
		c.withHosts("alpha", "beta")
		c.run("w", "alpha")
		c.startUnits("alpha", "cron", "db", "backup-1")
		_, err := c.any().Drain(ctx, api.DrainRequest{Host: "alpha"})
		if wantKind(t, "a drain", err, errs.Refused); !strings.Contains(err.Error(), "db.service") || strings.Contains(err.Error(), "cron") {
			t.Errorf("the drain is refused with: %v", err)
		}
		if h := must(c.any().Hosts(ctx))(t)[0]; h.Cordoned || c.world.runsOn("w") != "alpha" {
			t.Errorf("a drain that was refused has changed something: %+v", h)
		}
		dry := must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha", DryRun: true}))(t)
		if reason.Find(dry.Reasons, reason.ServicesUnmanaged).Code == "" || len(dry.Items) != 1 {
			t.Errorf("a dry run says %+v", dry)
		}

		c.changeUnmanaged(api.UnmanagedChange{Hosts: alpha, Add: []string{"backup-*"}})
		c.changeUnmanaged(api.UnmanagedChange{Hosts: []string{"beta"}, Add: []string{"db"}})
		_, err = c.any().Drain(ctx, api.DrainRequest{Host: "alpha"})
		wantKind(t, "a drain with a service that only another host keeps", err, errs.Refused)
		c.changeUnmanaged(api.UnmanagedChange{Add: []string{"db"}})
		c.succeeds(c.any().Drain(ctx, api.DrainRequest{Host: "alpha"}))
		stop := func() api.StopReport { return must(c.any().CheckStop(ctx, api.StopCheck{Hosts: alpha}))(t) }
		if r := stop(); !r.OK || !slices.Equal(r.Unmanaged[0].Names(true), []string{"backup-1.service"}) {
			t.Errorf("with all services kept or the host's own: %+v", r)
		}

		if rules := c.changeUnmanaged(api.UnmanagedChange{Remove: []string{"db", "cron"}}); rules.Own != nil || !slices.Equal(rules.NotOwn, []string{"cron"}) {
			t.Errorf("the rules are %+v", rules)
		}
		if r := stop(); r.OK || !slices.Equal(r.Unmanaged[0].Names(false), []string{"cron.service", "db.service"}) {
			t.Errorf("with a shorter list of the host's own: %+v", r)
		}
		c.changeUnmanaged(api.UnmanagedChange{Refuse: new(false)})
		if r := stop(); !r.OK || r.Unmanaged[0].Reason().Code != reason.ServicesUnmanaged {
			t.Errorf("a cluster that only warns says %+v", r)
		}
	})
}

func TestAClusterThatDoesNotRefuseOnlyNamesUnmanagedServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.close()
		c.withHosts("alpha", "beta")
		c.changeUnmanaged(api.UnmanagedChange{Refuse: new(false)}) // as in a cluster that was founded before 0.3.0
		c.startUnits("alpha", "db")
		report := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))(t)
		if c.succeeds(report, nil); reason.Find(report.Reasons, reason.ServicesUnmanaged).Code == "" {
			t.Errorf("the drain says %+v", report)
		}
		if r := must(c.any().CheckStop(t.Context(), api.StopCheck{Hosts: []string{"alpha"}}))(t); !r.OK || len(r.Unmanaged) != 1 {
			t.Errorf("ok-to-stop says %+v", r)
		}
	})
}

func TestAHostThatCannotTellIsNotEmpty(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx, alpha := t.Context(), []string{"alpha"}
		c.withHosts("alpha", "beta")
		c.speaks("alpha", protocol.Previous-1)
		report := must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha"}))(t)
		if c.succeeds(report, nil); reason.Find(report.Reasons, reason.ServicesUnknown).Code == "" {
			t.Errorf("the drain says %+v", report)
		}
		stop := func() api.StopReport { return must(c.any().CheckStop(ctx, api.StopCheck{Hosts: alpha}))(t) }
		if r := stop(); r.OK || r.Reasons[0].Code != reason.ServicesUnknown {
			t.Errorf("ok-to-stop says %+v", r)
		}
		_, err := c.any().Maintain(ctx, patchOf("alpha"), false)
		wantKind(t, "a maintenance", err, errs.Unavailable)
		c.changeUnmanaged(api.UnmanagedChange{Hosts: alpha, Add: []string{"*"}})
		if r := stop(); !r.OK || r.Unmanaged[0].Unknown == "" {
			t.Errorf("with everything kept, ok-to-stop says %+v", r)
		}
	})
}

func TestAMaintenanceLooksAgainBeforeEachCommand(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withHosts("alpha", "beta", "gamma")
		c.run("w", "alpha")
		c.startUnits("beta", "db")
		_, err := c.any().Maintain(ctx, patchOf("alpha", "beta"), false)
		wantKind(t, "a maintenance", err, errs.Refused)

		name := must(c.any().Maintain(ctx, patchOf("alpha"), false))(t).Spec.Name
		c.startUnits("alpha", "late")
		var m api.Maintenance
		reaches := func(state api.PlanState) {
			t.Helper()
			if err := c.any().WatchMaintenance(ctx, name, func(now api.Maintenance) error { m = now; return nil }); err != nil || m.State != state {
				t.Fatalf("the maintenance ends as %+v: %v", m, err)
			}
		}
		if reaches(api.PlanFailed); m.Hosts[0].Order != "" || !strings.Contains(m.Hosts[0].Why.Text, "late.service") {
			t.Errorf("alpha is %+v", m.Hosts[0])
		}
		c.changeUnmanaged(api.UnmanagedChange{Hosts: []string{"alpha"}, Add: []string{"late"}})
		must(c.any().SteerMaintenance(ctx, name, api.SteerResume))(t)
		if reaches(api.PlanDone); m.Hosts[0].Unmanaged != "late.service" {
			t.Errorf("alpha is %+v", m.Hosts[0])
		}
	})
}

func TestDiscoveryNamesServicesAndFindsTheirSets(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withHosts("alpha", "beta")
		c.run("cache", "alpha")
		c.run("db", "beta")
		must(0, c.any().Label(ctx, api.LabelRequest{Workloads: []string{"cache"}, Set: map[string]string{api.SetLabel: "site"}}))(t)
		c.startUnits("alpha", "App@2", "db", "nginx", "ring", "ssh", "web")
		c.startUnits("beta", "nginx")
		tie := func(with string) []workerapi.Finding {
			return []workerapi.Finding{{Check: workerapi.CheckSet, Verdict: workerapi.Go, Grade: workerapi.Warning, With: with}}
		}
		c.world.hosts["alpha"].examined = map[string][]workerapi.Finding{
			"web": tie("app-2"), "app-2": tie("cache"),
			"ring": {{Check: "descriptors", Verdict: workerapi.NoGo, Detail: "io_uring", Mend: workload.Spec{Name: "ring"}.UpdateWith("--fallback cold")}}, "db-alpha": tie("ring"),
		}
		var got []string
		for _, u := range must(c.any().Discover(ctx, api.UnmanagedQuery{}))(t) {
			for _, s := range u.Services {
				line := []string{u.Host, s.Spec.Name, string(s.Moves), s.Set, strings.Join(s.With, ",")}
				for _, f := range s.Why {
					line = append(line, f.Detail, f.Mend)
				}
				got = append(got, strings.Join(strings.Fields(strings.Join(line, " ")), " "))
			}
		}
		want := []string{
			"alpha app-2 live site cache,web",
			"alpha db-alpha cold db-alpha ring",
			"alpha nginx-alpha live",
			"alpha ring cold db-alpha db-alpha io_uring once ring is adopted, run `drover update ring --fallback cold`",
			"alpha web live site app-2,cache",
			"beta nginx-beta live",
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}

func TestAScheduledDrainLooksAgainWhenItBegins(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.withHosts("alpha", "beta")
		c.run("w", "alpha")
		once := must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha", At: time.Now().Add(5 * time.Second)}))(t).Plan
		cron := must(c.any().Drain(ctx, api.DrainRequest{Host: "alpha", Cron: "* * * * *"}))(t).Plan
		c.startUnits("alpha", "late")
		names := func(all []reason.Reason) bool {
			return strings.Contains(reason.Find(all, reason.ServicesUnmanaged).Text, "late.service")
		}
		if p := c.ends(once); p.State != api.PlanFailed || !names(p.Reasons) || !names(p.Items[0].Reasons) {
			t.Errorf("the drain ends as %+v", p)
		}
		c.awaitCause(once, reason.ServicesUnmanaged)
		var p api.Plan
		c.waitFor("a run is refused", func() bool { p = must(c.any().Plan(ctx, cron))(t); return len(p.Items) > 0 })
		if h := must(c.any().Hosts(ctx))(t)[0]; h.Cordoned || p.State != api.PlanScheduled || !names(p.Items[0].Reasons) {
			t.Errorf("alpha is %+v after %+v", h, p)
		}
		c.changeUnmanaged(api.UnmanagedChange{Refuse: new(false)})
		c.waitFor("the next run moves it", func() bool { return c.world.runsOn("w") == "beta" })
		if p = must(c.any().Plan(ctx, cron))(t); !names(p.Reasons) {
			t.Errorf("a cluster that only warns says %+v", p)
		}
	})
}

func TestAnAppliedDrainIsCheckedLikeAnyOther(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("w", "alpha")
		c.startUnits("alpha", "db")
		spec := api.PlanSpec{Name: "p", Drain: "alpha"}
		_, err := c.any().Apply(t.Context(), spec)
		wantKind(t, "the plan", err, errs.Refused)
		c.changeUnmanaged(api.UnmanagedChange{Add: []string{"db"}})
		c.change(func() {
			c.world.hosts["alpha"].objects = []workerapi.Finding{{Check: "clients", Verdict: workerapi.Go, Grade: workerapi.Warning, Strands: true}}
		})
		must(c.any().Apply(t.Context(), spec))(t)
		if p := c.ends("p"); p.State != api.PlanFailed || c.world.runsOn("w") != "alpha" {
			t.Errorf("it has left clients behind: %+v", p)
		}
	})
}

func TestWhatRunsOnADrainedHostCanBeAdoptedAndDrainedToo(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("w", "alpha")
		c.succeeds(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))
		_, err := c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: workload.Spec{Name: "new", Kind: workload.Run, Command: []string{"new"}}})
		wantKind(t, "a new service", err, errs.Conflict)
		spec := workload.Spec{Name: "db", Kind: workload.Adopt}
		spec.Find.Unit = "db.service"
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		c.succeeds(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))
		if at := c.world.runsOn("db"); at != "beta" {
			t.Errorf("db runs on %q", at)
		}
	})
}
