package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// change changes fake workers.
func (c *cluster) change(f func()) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	f()
}

// reboots has a host come back without its tree of redis.
func (c *cluster) reboots(h *fakeWorker) {
	c.change(func() {
		h.boot, h.trees["redis"].state = h.boot+"+", workload.Lost
		c.world.halt("redis", h.name)
	})
}

// hostSays returns the reason of that code that is said of a host.
func (c *cluster) hostSays(host, code string) reason.Reason {
	c.t.Helper()
	all := must(c.any().Hosts(c.t.Context()))(c.t)
	return reason.Find(all[slices.IndexFunc(all, func(h api.Host) bool { return h.Name == host })].Reasons, code)
}

// drained drains a host, and waits until that is done.
func (c *cluster) drained(host string) {
	c.t.Helper()
	drain := must(c.any().Drain(c.t.Context(), api.DrainRequest{Host: host}))(c.t)
	c.waitFor("the drain is done", func() bool { return must(c.any().Plan(c.t.Context(), drain.Plan))(c.t).State == api.PlanDone })
}

// afterPowerCut has redis lost on beta, which has a point from before redis moved there. The newest is on alpha, which a
// new leader has never heard of.
func (c *cluster) afterPowerCut(p api.Protection) (old, newest workerapi.Point) {
	c.t.Helper()
	alpha, beta := c.protected()
	c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID)
	must(c.any().Protect(c.t.Context(), "redis", p))(c.t)
	c.waitFor("alpha has a point from after the move, and not just a copy of beta's", func() bool {
		points := alpha.redisPoints()
		return len(points) > 0 && points[0].Epoch == c.redisNow().Epoch
	})
	c.cut("alpha", true)
	c.kill(c.leader())
	c.waitFor("another one leads", func() bool { return c.leader() != nil })
	c.reboots(beta)
	c.waitFor("it is lost", func() bool { return c.redisNow().Life == record.Lost })
	return beta.redisPoints()[0], alpha.redisPoints()[0]
}

func TestAfterAPowerCutAFailoverWaitsForTheHostWithTheNewestPoint(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		auto := everyMinute()
		auto.Lease = lease.Default
		_, newest := c.afterPowerCut(auto)
		c.waitFor("it says what it waits for", func() bool {
			return strings.Contains(c.why(reason.FailoverBlocked).Text, "alpha may have a newer restore point")
		})
		c.cut("alpha", false)
		c.waitFor("it runs again", func() bool { return c.redisNow().Life == record.Started })
		if r := c.redisNow().Recovery; !r.Point.Equal(newest.Time) {
			t.Errorf("it went back to %s, and the newest point is from %s", r.Point, newest.Time)
		}
	})
}

func TestAfterAPowerCutOnlyAPersonCanAcceptAnOlderPoint(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		old, _ := c.afterPowerCut(everyMinute())
		_, err := c.recover(api.RecoverOptions{})
		wantKind(t, "without a named point", err, errs.Unavailable)
		if !strings.HasSuffix(errs.NextOf(err), "drover recover redis --point "+old.Time.Format(time.RFC3339)) {
			t.Errorf("it says %v → %s", err, errs.NextOf(err))
		}
		_, err = c.any().RemoveHost(t.Context(), "alpha", api.RemoveHostOptions{})
		wantKind(t, "removing the host with the newest point", err, errs.Conflict)
		if r := must(c.recover(api.RecoverOptions{Point: old.Time}))(t).Recovery; !r.Asked || r.To != "beta" {
			t.Errorf("it was recovered so: %+v", r)
		}
	})
}

func TestTheOnlyCopyOfAWorkloadIsRemovedOnlyByForce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		c.reboots(alpha)
		c.waitFor("it is lost", func() bool { return c.redisNow().Life == record.Lost })
		err := c.remove(api.RemoveOptions{})
		if wantKind(t, "a lost workload with points", err, errs.Conflict); !strings.Contains(err.Error(), "on beta") {
			t.Errorf("it does not say where they are: %v", err)
		}
		if gone := must(c.any().Remove(t.Context(), "redis", api.RemoveOptions{Force: true}))(t); !slices.Equal(gone.Points, []string{"beta"}) {
			t.Errorf("it names %v", gone.Points)
		}
		c.waitFor("the order is carried out and forgotten", func() bool {
			return len(beta.redisPoints()) == 0 && len(c.leader().node.View().Discards) == 0
		})

		c.change(func() { beta.points.kept["redis"] = []workerapi.Point{{Workload: "redis", Epoch: 1, Time: time.Now()}} })
		c.waitFor("points that nothing explains are reported", func() bool { return c.hostSays("beta", reason.PointsUnexplained).Code != "" })
		wantKind(t, "such points", c.remove(api.RemoveOptions{Host: "beta"}), errs.Conflict)
		if len(beta.redisPoints()) == 0 {
			t.Fatal("they are gone without an order")
		}
		must(c.any().Remove(t.Context(), "redis", api.RemoveOptions{Host: "beta", Force: true}))(t)
		c.waitFor("they are dropped", func() bool { return len(beta.redisPoints()) == 0 })
	})
}

func TestAHostThatCannotKeepPointsAnyMoreIsReplaced(t *testing.T) {
	for what, breaks := range map[string]func(*fakeWorker){
		"full":   func(h *fakeWorker) { h.points.full = true },
		"broken": func(h *fakeWorker) { h.points.broken = errs.New(errs.Failed, "read-only file system") },
		"unfit":  func(h *fakeWorker) { h.findings, h.points.started = differs("beta"), time.Now() },
	} {
		t.Run(what, func(t *testing.T) {
			inBubble(t, 1, func(t *testing.T, c *cluster) {
				c.addHost("alpha")
				beta := c.addHost("beta")
				c.run("redis", "alpha")
				c.protect(api.Protection{Every: 5 * time.Second, Copies: 1})
				c.change(func() { breaks(beta) })
				c.waitFor("health says so", func() bool { return strings.Contains(c.why(reason.NoHostForPoints).Text, "beta") })
				if full := c.hostSays("beta", reason.PointsFull).Code != ""; full != (what == "full") {
					t.Errorf("beta is said to be full: %t", full)
				}
				gamma := c.addHost("gamma")
				c.waitLong("gamma has taken its place", func() bool {
					return len(gamma.redisPoints()) > 0 && len(beta.redisPoints()) == 0 && c.why(reason.NoHostForPoints).Code == ""
				})
			})
		})
	}
}

func TestADrainEndsIfPointsCannotLeaveAndNoMaintenanceTakesThemDown(t *testing.T) {
	for what, hinders := range map[string]func(c *cluster){
		"--to names no other host": func(c *cluster) { c.protect(everyMinute("beta")) },
		"the doctor refuses the other": func(c *cluster) {
			c.change(func() { c.world.hosts["gamma"].findings = differs("gamma") })
		},
		"the hand-over fails": func(c *cluster) {
			c.world.fail(fault{host: "beta", call: "MovePoints", times: 1 << 20, err: errs.New(errs.Failed, "the disk fails")})
			c.reboots(c.world.hosts["alpha"])
			c.waitFor("it is lost", func() bool { return c.redisNow().Life == record.Lost })
		},
	} {
		t.Run(what, func(t *testing.T) {
			inBubble(t, 1, func(t *testing.T, c *cluster) {
				_, beta := c.protected()
				c.addHost("gamma")
				hinders(c)
				c.drained("beta")
				if why := c.hostSays("beta", reason.PointsStay); why.Code == "" || len(beta.redisPoints()) == 0 {
					t.Errorf("it says %+v, and has %d points", why, len(beta.redisPoints()))
				}
				if must(c.any().CheckStop(t.Context(), api.StopCheck{Hosts: []string{"beta"}}))(t).OK {
					t.Error("it may be stopped")
				}
				must(c.any().Maintain(t.Context(), reboots("beta"), false))(t)
				m := c.maintained(func(m api.Maintenance) bool { return m.State == api.PlanFailed })
				if h := m.Hosts[0]; h.Order != "" || !strings.Contains(h.Why.Text, "restore points of redis") {
					t.Errorf("the maintenance has made this of it: %+v", h)
				}
			})
		})
	}
}

func TestADrainCopiesThePointsOfALostWorkload(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		gamma := c.addHost("gamma")
		c.burns(alpha)
		c.drained("beta")
		if len(beta.redisPoints()) == 0 || len(gamma.redisPoints()) == 0 || c.redisNow().Points.On("gamma").Host == "" {
			t.Errorf("beta has %d points and gamma %d; the record has %+v", len(beta.redisPoints()), len(gamma.redisPoints()), c.redisNow().Points)
		}
		c.burns(beta)
		if r := must(c.recover(off))(t).Recovery; r.To != "gamma" {
			t.Errorf("it was recovered so: %+v", r)
		}
	})
}

func TestASetStaysTogetherInADrainAndARecovery(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		for _, host := range []string{"alpha", "beta", "gamma", "delta"} {
			c.addHost(host)
		}
		set := []string{"redis", "db", "cache"}
		for _, name := range set {
			c.run(name, "alpha")
		}
		c.protect(api.Protection{Every: time.Minute, Copies: 2, With: set[1:]})
		together := func(after string) (w record.Workload) {
			var owners []string
			for _, name := range set {
				w = must(c.leader().node.Workload(name))(t)
				owners = append(owners, w.Owner)
			}
			if len(slices.Compact(owners)) > 1 {
				t.Fatalf("after %s they are on %v", after, owners)
			}
			return w
		}
		c.drained("alpha")
		owner := together("a drain").Owner
		c.waitFor("all have points on two hosts", func() bool {
			return !slices.ContainsFunc(set, func(name string) bool {
				w := must(c.any().Workload(t.Context(), name))(t)
				return w.Newest == nil || w.Newest.Epoch != w.Epoch || len(w.Newest.Hosts) < 2
			})
		})
		c.burns(c.world.hosts[owner])
		for _, name := range set {
			to := must(c.any().Recover(t.Context(), name, api.RecoverOptions{Off: owner, Reason: "burnt"}))(t).Recovery.To
			c.change(func() { c.world.hosts[to].free = 2 << 30 })
			c.waitFor("the leader hears of that", func() bool {
				return c.leader().lead.Load().fleet.Report(to).Facts.MemoryFree == 2<<30
			})
		}
		together("a recovery")
	})
}

func TestAProtectionSaysHowToLeaveOutAServiceThatHasEnded(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("redis", "alpha")
		c.run("job", "alpha")
		p := api.Protection{Every: time.Minute, Copies: 1, With: []string{"job"}}
		c.protect(p)
		must(c.any().Stop(t.Context(), "job", 0, 0))(t)
		p.Every = time.Hour
		_, err := c.any().Protect(t.Context(), "redis", p)
		if wantKind(t, "with the one that has ended", err, errs.Conflict); !strings.Contains(errs.NextOf(err), `--with=""`) {
			t.Errorf("it says %v → %s", err, errs.NextOf(err))
		}
		p.With = nil
		must(c.any().Protect(t.Context(), "redis", p))(t)
	})
}

func TestAWorkloadLosesNothingByJoiningASet(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.protected()
		c.run("web", "alpha")
		join := func(keep time.Duration) error {
			p := api.Protection{Every: time.Second, Copies: 1, With: []string{"redis"}, Keep: retention.Rule{{For: keep}}}
			_, err := c.any().Protect(t.Context(), "web", p)
			return err
		}
		err := join(2 * time.Second)
		if wantKind(t, "with a shorter history", err, errs.Conflict); !strings.Contains(errs.NextOf(err), "--keep 10m") {
			t.Errorf("it says %v → %s", err, errs.NextOf(err))
		}
		if err := join(time.Hour); err != nil {
			t.Errorf("with a longer one: %v", err)
		}
	})
}

func TestTheAdviceForBlockedOutputLeavesTheRestOfTheSetAlone(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}, Address: "10.0.0.50/24"}
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		c.run("db", "alpha")
		must(0, c.any().Label(t.Context(), api.LabelRequest{Workloads: []string{"redis", "db"}, Set: map[string]string{api.SetLabel: "site"}}))(t)
		c.protect(api.Protection{Every: time.Second, Copies: 1, HoldOutput: true})
		c.burns(beta)
		c.waitLong("its output is blocked", func() bool { return c.why(reason.OutputBlocked).Code != "" })
		if next := c.why(reason.OutputBlocked).Command; !strings.Contains(next, "--alone") {
			t.Errorf("the advice is %q", next)
		}
	})
}

func TestHeldOutputCanBeSwitchedOffWhileItsPointHostIsDown(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}, Address: "10.0.0.50/24"}
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		p := api.Protection{Every: time.Second, Copies: 1, HoldOutput: true}
		c.protect(p)
		c.burns(beta)
		c.kill(c.leader()) // the next leader has no result of the doctor for beta
		c.waitFor("another one leads", func() bool { return c.leader() != nil })
		c.waitLong("its output is blocked", func() bool { return c.why(reason.OutputBlocked).Code != "" })
		p.HoldOutput = false
		must(c.any().Protect(t.Context(), "redis", p))(t)
		c.waitLong("its output passes", func() (passes bool) {
			c.change(func() { passes = alpha.points.taking["redis"].order.Hold == 0 })
			return passes
		})
	})
}

func TestHeldOutputCanBeSwitchedOffAfterItsPointHostWasRemoved(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}, Address: "10.0.0.50/24"}
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		p := api.Protection{Every: time.Second, Copies: 1, To: []string{"beta"}, HoldOutput: true}
		c.protect(p)
		c.burns(beta)
		must(c.off("beta"))(t)
		p.HoldOutput = false
		must(c.any().Protect(t.Context(), "redis", p))(t)
		c.waitLong("its output passes", func() (passes bool) {
			c.change(func() {
				taking := alpha.points.taking["redis"]
				passes = taking == nil || taking.order.Hold == 0
			})
			return passes
		})
	})
}

func TestALeaseCanBeSwitchedOffWhileItsPointHostIsDown(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}}
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		c.protect(api.Protection{Every: time.Second, Copies: 1, Lease: time.Minute, OrFilesOnly: true})
		c.burns(beta)
		c.kill(c.leader()) // the next leader has no result of the doctor for beta
		c.waitFor("another one leads", func() bool { return c.leader() != nil })
		c.awaitCause("beta", reason.HostSilent)
		if _, err := c.any().Protect(t.Context(), "redis", api.Protection{Every: time.Minute, Copies: 1}); err == nil {
			t.Error("another interval was accepted without a point host")
		}
		w := must(c.any().Protect(t.Context(), "redis", api.Protection{Every: time.Second, Copies: 1}))(t)
		if w.Protection.Lease != 0 {
			t.Errorf("the lease is still %s", w.Protection.Lease)
		}
	})
}

func TestHeldOutputThatGetsNoPointsIsAnError(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}, Address: "10.0.0.50/24"}
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		c.keepRecoveryKeyApart()
		c.protect(api.Protection{Every: time.Second, Copies: 1, HoldOutput: true})
		if h := must(c.any().Health(t.Context()))(t); h.Status != api.HealthOK {
			t.Fatalf("while points come: %+v", h)
		}
		c.burns(beta)
		c.waitFor("health has an error", func() bool {
			return slices.ContainsFunc(must(c.any().Health(t.Context()))(t).Checks, func(k api.Check) bool {
				return k.Code == reason.OutputBlocked && k.Severity == api.HealthError
			})
		})
	})
}
