package moves

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

var coordinators = []string{"ceres", "pallas", "vesta"}

// apply puts a plan into the record that moves services to a host, one after the other and slowly.
func (g *ground) apply(t *testing.T, name, to string, services ...*service) {
	t.Helper()
	var b strings.Builder
	fmt.Fprintf(&b, "name: %s\nparallel: 1\nmigrations:\n", name)
	for _, s := range services {
		fmt.Fprintf(&b, "  - {workload: %s, to: %s, options: {bandwidth: 3MB, compression: none, max_rounds: 1, probation: 100ms}}\n", s.name, to)
	}
	const at = "/srv/plan.yaml"
	if err := os.WriteFile(g.Coordinators[0].Path(at), []byte(b.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	g.Do(t, "apply", at, "--detach")
}

// planned returns the plan once it is as wanted.
func (g *ground) planned(t *testing.T, name, what string, wanted func(api.Plan) bool) api.Plan {
	t.Helper()
	return fixture.Await(t, g.Cluster, "plan "+name+" "+what, fixture.Of((*client.Client).Plan, name), wanted)
}

func ended(p api.Plan) bool { return !p.Ended.IsZero() }

func itemIs(n int, state string) func(api.Plan) bool {
	return func(p api.Plan) bool { return n < len(p.Items) && p.Items[n].State == state }
}

func (g *ground) several(t *testing.T, on string, n int) (all []*service) {
	t.Helper()
	for i := range n {
		all = append(all, g.start(t, fmt.Sprintf("counter-%d", i), on, i, small))
	}
	return all
}

func TestAPlanGoesOnUnderTheNextLeader(t *testing.T) {
	g := newGround(t, cluster.Options{Coordinators: coordinators}).remember(t)
	all := g.several(t, "alpha", 3)
	g.apply(t, "friday", "beta", all...)
	g.planned(t, "friday", "moves its first", itemIs(0, "moving"))
	if err := g.AwaitLeader(t).Daemon.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	p := g.planned(t, "friday", "has ended", ended)
	if p.State != api.PlanDone {
		t.Errorf("the plan ended %s: %+v", p.State, p.Items)
	}
	g.mend(t)
	for _, s := range all {
		s.lives(t, "beta")
		s.end(t)
	}
	g.nothingLeft(t, spare)
}

func aPlanIsPausedResumedAndCancelled(t *testing.T, g *ground) {
	all := g.several(t, "alpha", 3)
	g.apply(t, "friday", "beta", all...)
	g.planned(t, "friday", "moves its first", itemIs(0, "moving"))
	g.Do(t, "plan", "pause", "friday")
	p := g.planned(t, "friday", "has moved its first", itemIs(0, "moved"))
	if p.State != api.PlanPaused || p.Items[1].State != "waiting" {
		t.Errorf("paused, it is %s and its second move is %s", p.State, p.Items[1].State)
	}
	g.Do(t, "plan", "resume", "friday")
	g.planned(t, "friday", "moves its second", itemIs(1, "moving"))
	g.Do(t, "plan", "cancel", "friday")
	p = g.planned(t, "friday", "has ended", ended)
	if p.State != api.PlanCancelled || p.Items[2].State == "moved" {
		t.Errorf("cancelled, it is %s and its third move is %s", p.State, p.Items[2].State)
	}
	g.AwaitEnd(t, p.Items[1].Migration)
	for i, home := range []string{"beta", "alpha", "alpha"} {
		all[i].lives(t, home)
		all[i].end(t)
	}
	g.nothingLeft(t, 0)
}

func aDrainPartsServicesOnlyIfItIsToldTo(t *testing.T, g *ground) {
	s := g.start(t, "movable", "alpha", 0, small)
	g.Do(t, "run", "rooted", "--host", "alpha", "--", "sh", "-c", "exec sleep infinity 9>/etc/only-here")

	if a := g.Ask(t, "drain", "alpha"); !a.Is(errs.Failed) || !strings.Contains(a.Out, "rooted") || !strings.Contains(a.Out, "/etc/only-here") || !strings.Contains(a.Out, "--split") {
		t.Errorf("the drain of a host that cannot be emptied does not fail with what stays and why: %s", a)
	}
	s.lives(t, "alpha")
	if a := g.Ask(t, "drain", "alpha", "--split"); !a.Is(errs.Failed) {
		t.Errorf("a drain that leaves a service does not fail: %s", a)
	}
	s.lives(t, "beta")

	g.Refuses(t, errs.Conflict, []string{"alpha"}, "migrate", s.name, "--to", "alpha") // it is cordoned
	g.Do(t, "uncordon", "alpha")
	g.Move(t, s.name, "alpha", "--probation", "100ms")
	s.lives(t, "alpha")
	g.Do(t, "rm", "--force", "rooted")
	s.end(t)
	g.nothingLeft(t, 0)
}

func aDrainThatCannotFinishBringsBackWhatHasGone(t *testing.T, g *ground) {
	all := g.several(t, "alpha", 2)
	g.Do(t, "drain", "alpha", "--max-parallel", "1", "--bandwidth", "3MB", "--compression", "none", "--max-rounds", "1", "--probation", "100ms", "--detach")
	g.planned(t, "drain-alpha", "moves its first", itemIs(0, "moving"))
	g.Do(t, "plan", "pause", "drain-alpha")
	g.planned(t, "drain-alpha", "has moved its first", itemIs(0, "moved"))
	g.Do(t, "cordon", "beta")
	g.Do(t, "plan", "resume", "drain-alpha")
	if p := g.planned(t, "drain-alpha", "has ended", ended); p.State != api.PlanFailed || p.Items[0].State != "moved-back" {
		t.Errorf("it ended %s: %+v", p.State, p.Items)
	}
	g.Do(t, "uncordon", "alpha", "beta")
	for _, s := range all {
		s.lives(t, "alpha")
		s.end(t)
	}
	g.nothingLeft(t, 0)
}

func aDrainBeginsWhenItWasToldTo(t *testing.T, g *ground) {
	s := g.start(t, "movable", "alpha", 0, small)
	report := fixture.Decode[api.DrainReport](t, g.Cluster, "drain", "alpha", "--at", "+4s", "--probation", "100ms")
	if p := g.planned(t, report.Plan, "is there", func(api.Plan) bool { return true }); p.State != api.PlanScheduled {
		t.Errorf("before its time it is %s", p.State)
	}
	p := g.planned(t, report.Plan, "has ended", ended)
	if p.State != api.PlanDone || p.Started.Before(p.Spec.StartAt) {
		t.Errorf("it ended %s and began at %s, told to at %s", p.State, p.Started, p.Spec.StartAt)
	}
	s.lives(t, "beta")
	g.Do(t, "uncordon", "alpha")
	s.end(t)
	g.nothingLeft(t, 0)
}
