package coordinator

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// group returns a group of a site whose workloads all have the same probes.
func group(name, onFailure string, probes []workerapi.Probe, workloads ...string) api.Group {
	g := api.Group{Name: name, OnFailure: onFailure}
	for _, w := range workloads {
		g.Workloads = append(g.Workloads, api.GroupMember{Workload: w, Probes: probes})
	}
	return g
}

func TestTheGroupsOfASiteAreDrilledInOrder(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		beta := c.several(5)
		data := group("data", "", []workerapi.Probe{port("5432")}, "w3", "w0")
		web := group("web", "", []workerapi.Probe{port("80")}, "w1", "w2")
		site := api.DrillRequest{Groups: []api.Group{data, web, group("rest", "", nil, "w4")}}
		last := must(c.drill(site))(t)
		for name, r := range last {
			if r.State != api.DrillPassed || r.Group == "" {
				t.Errorf("%s: %+v", name, r)
			}
		}
		if beta.drills.most != 2 || last["w1"].Began.Before(last["w3"].Began.Add(time.Second)) {
			t.Errorf("%d side by side; w1 began at %s, w3 at %s", beta.drills.most, last["w1"].Began, last["w3"].Began)
		}
		if asked := beta.drills.asked; asked[0].Probes[0].TCP != "5432" || asked[2].Probes[0].TCP != "80" ||
			asked[0].Within != api.GroupWithin {
			t.Errorf("beta was asked for %+v", asked)
		}

		site.Groups[0].Workloads[0].Probes = []workerapi.Probe{port("1")}
		last = must(c.drill(site))(t)
		if last["w3"].State != api.DrillFailed || last["w0"].State != api.DrillPassed ||
			last["w1"].State != api.DrillSkipped || last["w4"].State != api.DrillSkipped {
			t.Errorf("a group that fails stops the others: %+v", last)
		}
		site.Groups[0].OnFailure, site.Groups[1].Within = api.GroupContinue, time.Millisecond
		last = must(c.drill(site))(t)
		if last["w1"].State != api.DrillFailed || !strings.Contains(last["w1"].Error, "group web has 1ms") ||
			last["w4"].State != api.DrillSkipped {
			t.Errorf("one that is late stops them, too: %+v", last)
		}
		site.Groups[1].Within = 0
		if p := must(c.any().ScheduleDrill(t.Context(), "site", eachMinute, site))(t); len(p.Spec.Drill.Groups) != 3 {
			t.Errorf("the plan is %+v", p.Spec)
		}
	})
}

func TestWhatMakesNoSenseInASite(t *testing.T) {
	one := group("data", "", nil, "db")
	for says, groups := range map[string][]api.Group{
		"no services":                    {{Name: "data"}},
		"two groups are called data":     {one, group("data", "", nil, "web")},
		"db is in group data already":    {one, group("web", "", nil, "db")},
		"on_failure is \"back\"":         {group("data", "back", nil, "db")},
		"not within 48h":                 {{Name: "data", Workloads: one.Workloads, Within: 48 * time.Hour}},
		"cannot name a service":          {group("data", "", nil, "D B")},
		"cannot name a group":            {group("", "", nil, "db")},
		"db: \"redis\" has neither a po": {group("data", "", []workerapi.Probe{port("redis")}, "db")},
	} {
		err := api.DrillRequest{Groups: groups}.Check()
		if errs.KindOf(err) != errs.Invalid || !strings.Contains(fmt.Sprint(err), says) {
			t.Errorf("%v, not %s", err, says)
		}
	}
	both := api.DrillRequest{Groups: []api.Group{one}, Probing: api.Probing{Within: time.Second}}
	if err := both.Check(); err == nil {
		t.Error("a site's drill may have probes for all")
	}
}

func TestAWorkloadIsAskedWhereItRunsWhetherItWorks(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.protected()
		ask := func(all ...workerapi.Probe) (workerapi.ProbeReport, error) {
			return c.any().Probe(t.Context(), "redis", api.Probing{Probes: all})
		}
		if r := must(ask())(t); r.Error != "" || len(r.Probes) != 0 {
			t.Errorf("without probes: %+v", r)
		}
		probed := everyMinute()
		probed.Probes = []workerapi.Probe{port("1")}
		must(c.any().Protect(t.Context(), "redis", probed))(t)
		if r := must(ask())(t); !strings.Contains(r.Error, "tcp 1 has not passed") {
			t.Errorf("with those of its protection: %+v", r)
		}
		if r := must(ask(port("6379")))(t); r.Error != "" || len(r.Probes) != 1 {
			t.Errorf("with others: %+v", r)
		}
		must(c.any().Unprotect(t.Context(), "redis"))(t)
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		if r := must(ask())(t); !strings.Contains(r.Error, "redis is exited on alpha") {
			t.Errorf("it has ended: %+v", r)
		}
	})
}

func TestARecoveryIsLookedAtBeforeItBegins(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		beta := c.several(3)
		c.run("bare", "alpha")
		all := []string{"w0", "w1", "bare"}
		check := func(hosts ...string) map[string]api.RecoverForecast {
			t.Helper()
			out := map[string]api.RecoverForecast{}
			for _, f := range must(c.any().CheckRecover(t.Context(), api.RecoverCheck{Workloads: all, Off: hosts}))(t) {
				out[f.Workload] = f
			}
			return out
		}
		if f := check()["w0"]; !strings.Contains(f.Error, "w0 is running on alpha") {
			t.Errorf("while it runs: %+v", f)
		}
		c.burns(c.world.hosts["alpha"])
		if f := check()["w0"]; !strings.Contains(f.Next, "--off alpha") {
			t.Errorf("without a word: %+v", f)
		}
		f := check("alpha")
		if w := f["w0"]; w.Error != "" || w.From != "alpha" || w.To != "beta" || w.Point != beta.points.kept["w0"][0].Time {
			t.Errorf("with one: %+v", w)
		}
		if !strings.Contains(f["bare"].Error, "no host keeps a restore point") {
			t.Errorf("without points: %+v", f["bare"])
		}
		c.world.mu.Lock()
		beta.free = workload.TreeNeed(workload.Memory{Distinct: 1 << 20}) * 3 / 2
		c.world.mu.Unlock()
		c.waitFor("that is known", func() bool { return c.leader().lead.Load().fleet.Report("beta").Facts.MemoryFree == beta.free })
		if f := check("alpha"); f["w0"].Error != "" || !strings.Contains(f["w1"].Error, "no room") {
			t.Errorf("with memory for one: %+v", f)
		}
		if w := must(c.any().Workload(t.Context(), "w0"))(t); w.Owner != "alpha" || w.Recovery != nil {
			t.Errorf("looking has changed it: %+v", w)
		}
		must(c.any().Recover(t.Context(), "w0", off))(t)
		if f := check("alpha")["w0"]; !f.Already || f.To != "beta" {
			t.Errorf("once it is recovered: %+v", f)
		}
		_, err := c.any().CheckRecover(context.WithoutCancel(t.Context()), api.RecoverCheck{Workloads: []string{"none"}})
		wantKind(t, "one that there is not", err, errs.NotFound)
	})
}

// lostSite loses three protected workloads with alpha, and returns a site of one stage for each. The first stage takes
// a minute, because its probe never passes.
func (c *cluster) lostSite() api.SiteRequest {
	c.t.Helper()
	c.several(3)
	c.burns(c.world.hosts["alpha"])
	slow := group("first", api.GroupContinue, []workerapi.Probe{port("1")}, "w0")
	slow.Within = time.Minute
	return api.SiteRequest{
		Groups: []api.Group{slow, group("second", "", nil, "w1"), group("third", "", nil, "w2")}, Off: []string{"alpha"}, Reason: "fire",
	}
}

// leaveSite begins a site's recovery, and hangs up when its first workload is being probed.
func (c *cluster) leaveSite(through api.Coordinator, site api.SiteRequest) {
	c.t.Helper()
	gone := errors.New("the terminal is gone")
	err := through.RecoverSite(c.t.Context(), site, func(r api.SiteResult) error {
		if r.State == api.SiteAsked {
			return gone
		}
		return nil
	})
	if !errors.Is(err, gone) {
		c.t.Fatalf("the first stage was not reached: %v", err)
	}
}

// owners returns the owners of all workloads, in the order of their names.
func (c *cluster) owners() string {
	c.t.Helper()
	var all []string
	for _, w := range must(c.any().Workloads(c.t.Context()))(c.t) {
		all = append(all, w.Owner)
	}
	return strings.Join(all, " ")
}

func TestASiteComesUpWholeThoughItsClientIsGone(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.leaveSite(c.any(), c.lostSite())
		if got := c.owners(); got != "beta alpha alpha" {
			t.Fatalf("when the client left, the owners were %s", got)
		}
		c.waitLong("the site is up", func() bool { return c.owners() == "beta beta beta" })
		if r := must(c.any().Workload(t.Context(), "w2"))(t).Recovery; !strings.Contains(r.By, "ada") || r.Reason != "fire" {
			t.Errorf("the record says %+v", r)
		}
	})
}

func TestANewLeaderContinuesASiteUnasked(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.leaveSite(c.any(), c.lostSite())
		id := must(c.any().Operations(t.Context()))(t)[0].ID
		c.kill(c.leader())
		last := map[string]api.SiteResult{}
		for _, r := range c.await(id).Results() {
			last[r.Name] = *r.Site
		}
		if last["w0"].Host != "beta" || last["w0"].Already || last["w1"].State != api.SiteWorks || last["w2"].State != api.SiteWorks {
			t.Errorf("the results are %+v", last)
		}
		if w := must(c.any().Workload(t.Context(), "w0"))(t); w.Epoch != 2 {
			t.Errorf("w0 is at epoch %d, so it was not recovered once", w.Epoch)
		}
	})
}

func TestTheRecoveryOfASiteEndsWhenItIsStoppedOrItsAuthorLosesTheRole(t *testing.T) {
	for what, end := range map[string]func(*cluster, api.SiteRequest) error{
		"stopped": func(c *cluster, site api.SiteRequest) error {
			return c.any().StopSite(c.t.Context(), site)
		},
		"demoted": func(c *cluster, _ api.SiteRequest) error {
			ada := c.leader().node.View().Operators["ada"]
			eve := api.Operator{Name: "eve", Role: "admin", Key: pki.Format(must(pki.NewKey())(c.t).PublicKey())}
			ada.Role = "mover"
			return errors.Join(c.leader().API().SetOperator(c.t.Context(), eve), c.leader().API().SetOperator(c.t.Context(), ada))
		},
	} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			site := c.lostSite()
			c.leaveSite(c.any(), site)
			must(0, end(c, site))(t)
			wait.Sleep(t.Context(), 2*time.Minute)
			if got := c.owners(); got != "beta alpha alpha" {
				t.Errorf("%s: the owners are %s", what, got)
			}
		})
	}
}

func TestASiteThatMakesNoSenseIsNotBegun(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		unknown := []api.Group{group("data", "", nil, "db")}
		for what, bad := range map[string]struct {
			site api.SiteRequest
			want errs.Kind
		}{
			"no stage":            {api.SiteRequest{}, errs.Invalid},
			"no reason":           {api.SiteRequest{Groups: unknown, Off: []string{"alpha"}}, errs.Invalid},
			"an unknown workload": {api.SiteRequest{Groups: unknown}, errs.NotFound},
		} {
			wantKind(t, what, c.any().RecoverSite(t.Context(), bad.site, func(api.SiteResult) error { return nil }), bad.want)
		}
	})
}
