package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// takenWith returns with which workloads a host was told to take a workload's points.
func (h *fakeWorker) takenWith(name string) []string {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	if now := h.points.taking[name]; now != nil {
		return now.order.With
	}
	return nil
}

func TestWorkloadsOfOneHostHavePointsOfOneInstant(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		for _, name := range []string{"redis", "db", "cache"} {
			c.run(name, "alpha")
		}
		c.run("far", "beta")
		ask := func(with ...string) error {
			p := everyMinute()
			p.With = with
			_, err := c.any().Protect(t.Context(), "redis", p)
			return err
		}
		wantKind(t, "with one of another host", ask("db", "far"), errs.Refused)
		if next := errs.NextOf(ask("far")); next != "drover migrate far --to alpha" {
			t.Errorf("what to do: %s", next)
		}
		wantKind(t, "with itself", ask("redis"), errs.Invalid)
		wantKind(t, "with what there is not", ask("web"), errs.NotFound)
		if err := ask("db", "cache"); err != nil {
			t.Fatal(err)
		}
		c.waitFor("alpha takes them together", func() bool {
			return slices.Equal(alpha.takenWith("redis"), []string{"cache", "db"}) && slices.Equal(alpha.takenWith("db"), []string{"cache", "redis"})
		})
		c.finish(c.migrate("db", "beta", workerapi.MoveOptions{}).ID)
		c.waitFor("the others go on", func() bool { return slices.Equal(alpha.takenWith("redis"), []string{"cache"}) })
		c.waitFor("it says why", func() bool { return strings.Contains(c.why(reason.PointsApart).Text, "db runs on beta") })
		if r := c.why(reason.PointsApart); r.Command != "drover migrate db --to alpha" || r.Since.IsZero() {
			t.Errorf("it says %+v", r)
		}
		must(c.any().Unprotect(t.Context(), "db"))(t)
		c.waitFor("that is no longer asked for", func() bool { return c.why(reason.PointsApart).Code == "" })
	})
}

func TestAGroupGoesBackToOneInstant(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta, gamma := c.addHost("alpha"), c.addHost("beta"), c.addHost("gamma")
		both := []string{"redis", "db"}
		for _, name := range both {
			c.run(name, "alpha")
		}
		p := everyMinute("beta")
		p.With = []string{"db"}
		c.protect(p)
		c.waitFor("both have points", func() bool { return must(c.any().Workload(t.Context(), "db"))(t).Newest != nil })
		c.burns(alpha)
		at := time.Now().UTC().Add(-time.Minute)
		point := func(name string, host *fakeWorker, at time.Time, with string, apart bool) {
			p := beta.points.kept[name][0]
			p.Time, p.With, p.Apart, p.Dir = at, []string{with}, apart, "/points/"+name
			host.points.kept[name] = append(host.points.kept[name], p)
		}
		c.world.mu.Lock()
		// Alpha died when db's newest point was whole, and that of redis was not.
		point("db", gamma, at, "redis", true)
		point("db", gamma, at.Add(-time.Minute), "redis", false)
		point("redis", gamma, at.Add(-time.Minute), "db", false)
		delete(beta.points.kept, "redis")
		delete(beta.points.kept, "db")
		c.world.mu.Unlock()
		c.waitFor("gamma has told of them", func() bool { n := c.newest(); return n != nil && n.Hosts[0] == "gamma" })
		for i, name := range []string{"db", "redis"} {
			r := must(c.any().Recover(t.Context(), name, api.RecoverOptions{Off: "alpha", Reason: "burnt"}))(t)
			if !r.Recovery.Point.Equal(at.Add(-time.Minute)) {
				t.Errorf("%s went back to %s, and they share %s", name, r.Recovery.Point, at.Add(-time.Minute))
			}
			if want := both[:1-i]; !slices.Equal(r.Without, want) {
				t.Errorf("%s is back without %v, not %v", name, r.Without, want)
			}
		}
	})
}

func TestASetWithoutAHostForItsPointsIsOneFault(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.run("redis", "alpha")
		c.run("db", "alpha")
		must(0, c.any().Label(t.Context(), api.LabelRequest{Workloads: []string{"redis", "db"}, Set: map[string]string{api.SetLabel: "site"}}))(t)
		p := everyMinute()
		p.With = []string{"db"}
		c.protect(p)
		c.waitFor("both have points", func() bool { return must(c.any().Workload(t.Context(), "db"))(t).Newest != nil })
		c.burns(beta)
		var found api.Check
		c.waitFor("both lack a host", func() bool {
			for _, found = range must(c.any().Health(t.Context()))(t).Checks {
				if found.Code == reason.NoHostForPoints && found.Count == 2 {
					return true
				}
			}
			return false
		})
		if faults := found.Faults(); len(faults) != 1 || faults[0].About().String() != "set/site" {
			t.Errorf("health lists %+v", faults)
		}
		causes := must(c.any().Explain(t.Context(), "site"))(t).Causes
		if causes = slices.DeleteFunc(causes, func(c api.Cause) bool { return c.Code != reason.NoHostForPoints }); len(causes) != 1 {
			t.Errorf("the causes are %+v", causes)
		}
	})
}

func TestNoMemberOfASetIsRecoveredWhileOneHasNoPoint(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		c.run("redis", "alpha")
		c.run("db", "alpha")
		must(0, c.any().Label(t.Context(), api.LabelRequest{Workloads: []string{"redis", "db"}, Set: map[string]string{api.SetLabel: "site"}}))(t)
		p := everyMinute()
		p.With = []string{"db"}
		c.protect(p)
		c.waitFor("both have points", func() bool { return must(c.any().Workload(t.Context(), "db"))(t).Newest != nil })
		c.burns(alpha)
		recoverWith := func(damage string) (api.Recovered, error) {
			c.world.mu.Lock()
			beta.points.kept["db"][0].Damage = damage
			c.world.mu.Unlock()
			return c.any().Recover(t.Context(), "redis", api.RecoverOptions{Off: "alpha", Reason: "burnt"})
		}
		if _, err := recoverWith("a block is wrong"); err == nil || c.redisNow().Epoch != 1 {
			t.Fatalf("redis is at epoch %d: %v", c.redisNow().Epoch, err)
		}
		r := must(recoverWith(""))(t)
		if db := must(c.any().Workload(t.Context(), "db"))(t); db.Owner != "beta" || r.Workload.Owner != "beta" || !slices.Equal(r.With, p.With) {
			t.Errorf("redis is on %s with %v, and db on %s", r.Workload.Owner, r.With, db.Owner)
		}
	})
}
