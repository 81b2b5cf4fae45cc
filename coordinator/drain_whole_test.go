package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/model/labels"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// objectsTo has a host refuse a workload from now on.
func (c *cluster) objectsTo(host, name string) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	c.world.hosts[host].against = map[string][]workerapi.Finding{name: {{Check: "files", Host: host, Verdict: workerapi.NoGo, Detail: "a file is missing"}}}
}

// inspections returns how often a host has inspected a tree since the last call.
func (c *cluster) inspections(host string) (n int) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	h := c.world.hosts[host]
	for _, call := range h.calls {
		if call == "Inspect" {
			n++
		}
	}
	h.calls = nil
	return n
}

func (c *cluster) dbAndSite() string { return c.world.runsOn("db") + " " + c.world.runsOn("site") }

func TestNoKindOfPlanTakesADatabaseFromASiteThatCannotFollow(t *testing.T) {
	drain := func(c *cluster, req api.DrainRequest) {
		req.Host = "alpha"
		c.ends(must(c.any().Drain(c.t.Context(), req))(c.t).Plan)
	}
	for kind, order := range map[string]func(c *cluster, split bool){
		"a drain": func(c *cluster, split bool) {
			c.objectsTo("beta", "site")
			drain(c, api.DrainRequest{Split: split})
		},
		"a scheduled drain": func(c *cluster, split bool) {
			time.AfterFunc(time.Minute, func() { c.objectsTo("beta", "site") })
			drain(c, api.DrainRequest{Split: split, At: time.Now().Add(2 * time.Minute)})
		},
		"a plan file": func(c *cluster, split bool) {
			c.objectsTo("beta", "site")
			spec := api.PlanSpec{Name: "p", Split: split, DryRun: true, Migrations: []api.PlanItem{{Workload: "db", To: "beta"}, {Workload: "site", To: "beta"}}}
			if dry := must(c.any().Apply(c.t.Context(), spec))(c.t); (dry.Items[0].State == "waiting") != split || dry.Items[1].State != "skipped" {
				c.t.Errorf("its dry run says %+v", dry.Items)
			}
			spec.DryRun = false
			c.ends(must(c.any().Apply(c.t.Context(), spec))(c.t).Spec.Name)
		},
		"a maintenance": func(c *cluster, split bool) {
			c.objectsTo("beta", "site")
			spec := reboots("alpha")
			spec.Split = split
			must(c.any().Maintain(c.t.Context(), spec, false))(c.t)
			c.maintained(func(m api.Maintenance) bool { return m.State == api.PlanFailed })
			why := must(c.any().Maintenances(c.t.Context()))(c.t)[0].Hosts[0].Why.Text
			if !strings.Contains(why, "site did not move") || strings.Contains(why, "--split") == split {
				c.t.Errorf("it says: %s", why)
			}
		},
	} {
		for split, want := range map[bool]string{false: "alpha alpha", true: "beta alpha"} {
			t.Run(fmt.Sprint(kind, ", split ", split), func(t *testing.T) {
				inBubble(t, 1, func(t *testing.T, c *cluster) {
					c.withHosts("alpha", "beta")
					c.run("db", "alpha")
					c.run("site", "alpha")
					order(c, split)
					if moves := must(c.any().Migrations(t.Context(), ""))(t); c.dbAndSite() != want || len(moves) > 0 != split {
						t.Errorf("they are on %s after %d moves, want %s", c.dbAndSite(), len(moves), want)
					}
				})
			})
		}
	}
}

func TestAReturnPartsNothingUnasked(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta", "gamma")
		c.run("db", "alpha")
		c.run("site", "alpha")
		c.succeeds(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha"}))
		away := c.world.runsOn("site")
		c.objectsTo("alpha", "site")
		for _, split := range []bool{false, true} {
			c.ends(must(c.any().Return(t.Context(), api.ReturnRequest{Hosts: []string{"alpha"}, Split: split}))(t).Plan)
			if want := map[bool]string{false: away, true: "alpha"}[split] + " " + away; c.dbAndSite() != want {
				t.Errorf("with split %v they are on %s, want %s", split, c.dbAndSite(), want)
			}
		}
	})
}

func TestADrainAtShutdownSavesWhatItCan(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("db", "alpha")
		c.run("site", "alpha")
		c.objectsTo("beta", "site")
		must(0, c.any().Label(t.Context(), api.LabelRequest{Hosts: []string{"alpha"}, Set: labels.Set{api.ShutdownLabel: "yes"}}))(t)
		c.ends(must(c.leader().API().Shutdown(link.WithPeer(t.Context(), pki.Worker("alpha")), api.ShutdownBegins))(t))
		if got := c.dbAndSite(); got != "beta alpha" {
			t.Errorf("they are on %s", got)
		}
	})
}

func TestADrainThatFailsAfterItsCheckBringsBackWhatHasGoneThoughTheLeaderDies(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.addHost("alpha").copyFor = 5 * time.Second
		c.withHosts("beta")
		c.run("db", "alpha")
		c.run("site", "alpha")
		name := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", To: []string{"beta"}, MaxParallel: 1}))(t).Plan
		c.waitFor("the first moves", func() bool { return len(must(c.any().Migrations(t.Context(), ""))(t)) > 0 })
		c.objectsTo("beta", "site")
		c.kill(c.leader())
		p := c.ends(name)
		if p.State != api.PlanFailed || p.Items[0].State != "moved-back" || c.dbAndSite() != "alpha alpha" {
			t.Errorf("it ended %s, and they are on %s: %+v", p.State, c.dbAndSite(), p.Items)
		}
		if w := must(c.any().Workload(t.Context(), "db"))(t); len(w.Drained) > 0 {
			t.Errorf("db counts as drained from %v", w.Drained)
		}
	})
}

func TestASetIsCheckedAndReportedOnce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		c.addHost("alpha").objects = []workerapi.Finding{{Check: "descriptors", Verdict: workerapi.NoGo, Detail: "a ring"}}
		c.withHosts("beta")
		var members []string
		for i := range 7 {
			members = append(members, fmt.Sprint("w", i))
			c.run(members[i], "alpha")
		}
		if err := c.any().Label(ctx, api.LabelRequest{Workloads: members, Set: labels.Set{api.SetLabel: "site"}}); err != nil {
			t.Fatal(err)
		}
		once := func(what string, all []reason.Reason) {
			t.Helper()
			text := fmt.Sprintf("%+v", all)
			told := 0
			for _, why := range all {
				if why.Command != "" || strings.Contains(why.Text, "a ring") {
					told++
				}
			}
			if n := c.inspections("alpha"); n != len(members) || told != 1 || len(all) != len(members) {
				t.Errorf("%s has inspected %d trees, and says %s", what, n, text)
			}
			if what != "a maintenance" && strings.Contains(text, "--to anywhere") {
				t.Errorf("%s to beta says %s", what, text)
			}
		}
		reasons := func(items []api.PlanResult) (all []reason.Reason) {
			for _, item := range items {
				all = append(all, item.Reasons...)
			}
			return all
		}
		c.inspections("alpha")
		var foreseen []reason.Reason
		for _, m := range must(c.any().Maintain(ctx, reboots("alpha"), true))(t).Forecast.Moves {
			foreseen = append(foreseen, m.Why)
		}
		once("a maintenance", foreseen)
		req := api.DrainRequest{Host: "alpha", To: []string{"beta"}, DryRun: true}
		once("a dry run", reasons(must(c.any().Drain(ctx, req))(t).Items))
		req.DryRun = false
		once("a drain", reasons(c.ends(must(c.any().Drain(ctx, req))(t).Plan).Items))

		req.Options.Mode = migration.Cold
		c.succeeds(c.any().Drain(ctx, req))
		if n := c.inspections("alpha"); n != len(members) {
			t.Errorf("a drain that succeeds has inspected %d trees", n)
		}
	})
}
