package coordinator

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// everyMinute takes a point of redis each minute, and keeps those of ten minutes.
func everyMinute(to ...string) api.Protection {
	return api.Protection{Every: time.Minute, Keep: retention.Rule{{For: 10 * time.Minute}}, To: to, Copies: 1}
}

// protect protects redis, and waits for its first point.
func (c *cluster) protect(p api.Protection) {
	c.t.Helper()
	must(c.any().Protect(c.t.Context(), "redis", p))(c.t)
	c.waitLong("there is a point", func() bool { return c.newest() != nil })
}

// newest returns the newest point of redis.
func (c *cluster) newest() *api.NewestPoint {
	c.t.Helper()
	return must(c.any().Workload(c.t.Context(), "redis"))(c.t).Newest
}

// why returns the reason of that code that is said of redis, one without a code if there is none.
func (c *cluster) why(code string) reason.Reason {
	c.t.Helper()
	return reason.Find(must(c.any().Workload(c.t.Context(), "redis"))(c.t).Reasons, code)
}

// redisPoints returns what a host keeps of redis.
func (h *fakeWorker) redisPoints() []workerapi.Point {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	return slices.Clone(h.points.kept["redis"])
}

// takesPoints says whether a host takes points of redis.
func (h *fakeWorker) takesPoints() bool {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	return h.points.taking["redis"] != nil
}

func TestAProtectedWorkloadHasPointsOnAnotherHostWhereverItIs(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		c.run("redis", "alpha")
		c.protect(everyMinute())
		if n := c.newest(); !slices.Equal(n.Hosts, []string{"beta"}) || len(alpha.redisPoints()) > 0 {
			t.Fatalf("its points are on %v", n.Hosts)
		}
		time.Sleep(3 * time.Minute) //nolint:forbidigo // in a bubble's time
		if n := len(beta.redisPoints()); n != 4 {
			t.Errorf("in three minutes there are %d points", n)
		}
		c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID)
		c.waitFor("alpha has points", func() bool { return c.newest() != nil && c.newest().Hosts[0] == "alpha" })
		c.kill(c.leader())
		c.waitFor("another one leads", func() bool { return c.leader() != nil })
		before := len(alpha.redisPoints())
		time.Sleep(2 * time.Minute) //nolint:forbidigo // in a bubble's time
		if n := len(alpha.redisPoints()); n < before+2 {
			t.Errorf("two minutes after the leader died there are %d points, and there were %d", n, before)
		}
		c.world.mu.Lock()
		clear(beta.points.taking) // its worker was restarted
		c.world.mu.Unlock()
		c.waitFor("it is told again", beta.takesPoints)
		must(c.any().Unprotect(t.Context(), "redis"))(t)
		must(c.any().Unprotect(t.Context(), "redis"))(t)
		c.waitFor("all points are gone", func() bool { return len(alpha.redisPoints())+len(beta.redisPoints()) == 0 })
		c.waitFor("no more are taken", func() bool { return !beta.takesPoints() })
	})
}

func TestPointsLeaveAHostThatIsDrained(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta, gamma := c.addHost("beta"), c.addHost("gamma")
		c.run("redis", "alpha")
		c.protect(everyMinute("beta", "gamma"))
		time.Sleep(3 * time.Minute) //nolint:forbidigo // in a bubble's time
		from, to := beta, gamma
		if len(beta.redisPoints()) == 0 {
			from, to = gamma, beta
		}
		oldest := from.redisPoints()[3].Time
		drain := must(c.any().Drain(t.Context(), api.DrainRequest{Host: from.name}))(t)
		c.waitFor("the drain waits for the points", func() bool {
			return reason.Find(must(c.any().Plan(t.Context(), drain.Plan))(t).Reasons, reason.WaitsForPoints).Code != ""
		})
		c.waitFor("the drain is done", func() bool {
			return must(c.any().Plan(t.Context(), drain.Plan))(t).State == api.PlanDone
		})
		if left := from.redisPoints(); len(left) > 0 {
			t.Errorf("%d points are left on %s", len(left), from.name)
		}
		if !slices.ContainsFunc(to.redisPoints(), func(p workerapi.Point) bool { return p.Time.Equal(oldest) }) {
			t.Errorf("%s has no point of %s", to.name, oldest)
		}
	})
}

func TestPointsOfAWorkloadThatWasRemovedAreDropped(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.run("redis", "alpha")
		c.protect(everyMinute())
		if err := c.remove(api.RemoveOptions{Force: true}); err != nil {
			t.Fatal(err)
		}
		c.waitFor("beta has none", func() bool { return len(beta.redisPoints()) == 0 })
	})
}

func TestWhatCannotBeProtectedIsSaidAtOnce(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.run("redis", "alpha")
		ask := func(name string, p api.Protection) error {
			_, err := c.any().Protect(t.Context(), name, p)
			return err
		}
		wantKind(t, "where no other host is", ask("redis", everyMinute()), errs.Refused)
		beta := c.addHost("beta")
		wantKind(t, "by its own host", ask("redis", everyMinute("alpha")), errs.Refused)
		wantKind(t, "by a host that there is not", ask("redis", everyMinute("beta", "delta")), errs.NotFound)
		wantKind(t, "what there is not", ask("web", everyMinute()), errs.NotFound)
		wantKind(t, "never", ask("redis", api.Protection{Copies: 1}), errs.Invalid)
		must(c.any().Cordon(t.Context(), "beta", true))(t)
		wantKind(t, "by a host that is cordoned", ask("redis", everyMinute()), errs.Refused)
		must(c.any().Cordon(t.Context(), "beta", false))(t)
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		wantKind(t, "what has ended", ask("redis", everyMinute()), errs.Conflict)
		if p := must(c.any().Workload(t.Context(), "redis"))(t).Protection; p != nil || len(beta.redisPoints()) > 0 {
			t.Errorf("it is protected: %+v", p)
		}
	})
}

func TestWhyThereIsNoNewerPoint(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		c.run("redis", "alpha")
		often := everyMinute()
		often.Every = 20 * time.Second
		c.protect(often)
		if r := c.why(reason.PointsLate); r.Code != "" {
			t.Errorf("all is well, and it says %+v", r)
		}
		c.burns(beta)
		c.waitLong("nobody keeps points", func() bool { return c.why(reason.NoHostForPoints).Code != "" })
		if r := c.why(reason.NoHostForPoints); !strings.Contains(r.Text, "beta is not heard of") || r.Since.IsZero() ||
			r.Command == "" {
			t.Errorf("it says %+v", r)
		}
		gamma := c.addHost("gamma")
		c.waitLong("gamma has taken its place",
			func() bool { return c.newest().Hosts[0] == "gamma" && c.why(reason.PointsLate).Code == "" })
		c.world.mu.Lock()
		gamma.dead = true // for alpha: its heartbeats are heard
		c.world.mu.Unlock()
		c.waitLong("the newest is late", func() bool { return c.why(reason.PointsLate).Code != "" })
		if r := c.why(reason.PointsLate); !strings.Contains(r.Text, "host gamma cannot be reached") ||
			time.Since(r.Since) < often.Every {
			t.Errorf("it says %+v", r)
		}
		c.world.mu.Lock()
		gamma.dead = false
		c.world.mu.Unlock()
		c.world.fail(fault{host: "alpha", call: "Protect", times: 1 << 20,
			err: errs.New(errs.Refused, "this host takes no points")})
		must(c.any().Protect(t.Context(), "redis", everyMinute()))(t)
		c.waitFor("the owner's refusal is told",
			func() bool { return strings.Contains(c.why(reason.PointsRefused).Text, "this host takes no points") })
		if st := must(c.any().Workload(t.Context(), "redis"))(t).Status.State; st != workload.Running || alpha.dead {
			t.Errorf("it is %s", st)
		}
	})
}

func TestAFirstProtectionThatItsHostRefusesLeavesNothing(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("redis", "alpha")
		c.run("web", "alpha")
		c.world.fail(fault{host: "alpha", call: "Protect", times: 1 << 20, err: errs.New(errs.Refused, "this host takes no points")})
		p := automatic()
		p.With = []string{"web"}
		protected := func() bool {
			return must(c.leader().node.Workload("redis"))(t).Protection != nil || must(c.leader().node.Workload("web"))(t).Protection != nil
		}
		_, err := c.any().Protect(t.Context(), "redis", p)
		if wantKind(t, "the request", err, errs.Failed); !strings.Contains(err.Error(), "takes no points; left unprotected: redis, web") || protected() {
			t.Fatalf("protected is %t after: %v", protected(), err)
		}

		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		changed := c.leader().node.Changed()
		go func() { // the caller is killed as soon as the record changes
			<-changed
			leave()
		}()
		before := must(c.leader().node.Workload("web"))(t).Points.Version
		_, _ = c.any().Protect(ctx, "redis", p)
		c.waitFor("the leader has undone it by itself", func() bool {
			return must(c.leader().node.Workload("web"))(t).Points.Version > before && !protected()
		})
	})
}

func TestTheKeyOfPointsIsInNoAnswer(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		c.protect(everyMinute())
		if _, err := c.drill(api.DrillRequest{Workloads: []string{"redis"}}); err != nil {
			t.Fatal(err)
		}
		moved := c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID)
		w, err := c.leader().node.Workload("redis")
		if err != nil || len(w.PointsKey) != keyring.SecretSize {
			t.Fatalf("the record has a key of %d bytes: %v", len(w.PointsKey), err)
		}
		key, err := json.Marshal(w.PointsKey)
		if err != nil {
			t.Fatal(err)
		}
		ctx, all := t.Context(), c.any()
		for _, answer := range []any{
			must(all.Cluster(ctx))(t), must(all.Hosts(ctx))(t), must(all.Workloads(ctx))(t), must(all.Workload(ctx, "redis"))(t),
			must(all.Migrations(ctx, ""))(t), must(all.Points(ctx, ""))(t), must(all.Drills(ctx, ""))(t),
			must(all.Evidence(ctx, moved.ID))(t), must(all.Protect(ctx, "redis", everyMinute("alpha")))(t), must(all.Plans(ctx))(t),
		} {
			if text, err := json.Marshal(answer); err != nil || bytes.Contains(text, key) {
				t.Errorf("%T has it: %v", answer, err)
			}
		}
	})
}

func TestALateFailureOfAnOrderToTheFormerOwnerIsNoProblem(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.protected()
		c.addHost("gamma")
		asked, moved := make(chan struct{}), make(chan struct{})
		c.world.fail(fault{host: "alpha", call: "Protect", then: func() { close(asked); <-moved }})
		p := everyMinute()
		p.Every = 2 * time.Minute
		must(c.leader().node.Propose(t.Context(), "ada", record.WorkloadProtect{Name: "redis", Protection: &p}))(t)
		<-asked
		c.finish(c.migrate("redis", "gamma", workerapi.MoveOptions{}).ID)
		c.waitFor("gamma takes points", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			return c.world.hosts["gamma"].points.taking["redis"] != nil
		})
		close(moved)
		time.Sleep(time.Minute) //nolint:forbidigo // in a bubble's time
		if why := must(c.any().Workload(t.Context(), "redis"))(t).Reasons; len(why) > 0 {
			t.Error(why)
		}
	})
}

func TestAnOrderWhoseAnswerIsLostLeavesNoProblem(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.world.fail(fault{host: "alpha", call: "Protect", after: true, times: 1, err: errs.New(errs.Unavailable, "the link is cut")})
		c.change(func() { clear(alpha.points.taking) }) // its worker was restarted
		c.waitFor("the order fails", func() bool { return c.why(reason.PointsLate).Code != "" })
		c.waitFor("the problem goes", func() bool { return c.why(reason.PointsLate).Code == "" })
	})
}
