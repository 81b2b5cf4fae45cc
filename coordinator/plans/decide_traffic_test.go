package plans

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// web makes workloads the group of that name.
func (w *world) web(rules api.GroupRules, names ...string) *world {
	w.Groups = map[string]api.GroupRules{"web": rules}
	for _, name := range names {
		w.workload(name, func(w *api.Workload) { w.Group = "web" })
	}
	return w
}

func paced(p api.Plan) api.Plan { return with(p, func(p *api.Plan) { p.Spec.ByLinks = true }) }

func TestAGroupsLimitCountsEverybodysMovesToTheirEnd(t *testing.T) {
	w := newWorld().on("alpha", "a").on("gamma", "b").web(api.GroupRules{Moving: 1}, "a", "b").
		move("other", "b", "beta", "gamma", migration.Released)
	actions := Next(paced(draining("a anywhere skipped")), w.State)
	if why := waits(actions)[0]; said(actions) != "" || why.Code != reason.WaitsForGroup || !why.Until.Equal(noon.Add(2*time.Second)) {
		t.Errorf("it does %q and says %+v", said(actions), why)
	}
	await := actions[len(actions)-1].(Await)
	if !await.Concerned(Concern{"x", "y", "web", "b"}) || await.Concerned(Concern{"x", "y", "", "c"}) {
		t.Errorf("it waits for %+v", await)
	}
}

func TestAGroupIsKeptApartWhereItCanBe(t *testing.T) {
	apart := func(by string) *world {
		return newWorld().on("alpha", "a").on("beta", "b").on("gamma", "x", "y").web(api.GroupRules{Apart: by}, "a", "b")
	}
	rack := func(h *api.Host) { h.Labels = labels.Set{"rack": "r1"} }
	cordon := func(h *api.Host) { h.Cordoned = true }
	one := draining("a anywhere")
	busy := func(phase migration.Phase, after time.Duration) *world {
		w := apart("host").host("delta", cordon).move("", "x", "delta", "gamma", phase).move("", "y", "delta", "gamma", phase)
		w.Now = noon.Add(after)
		return w
	}
	check(t, []rule{
		{"by host", one, apart("host").host("delta", cordon), "start a (waiting) to gamma"},
		{"by label", one, apart("rack").host("beta", rack).host("delta", rack), "start a (waiting) to gamma"},
		{"a member counts where it is going", one, apart("host").move("", "b", "beta", "delta", migration.Copying), "start a (waiting) to beta"},
		{"together if there is no other host", one, apart("host").host("delta", cordon).host("gamma", silent), "start a (waiting) to beta"},
		{"a busy host is waited for", one, busy(migration.Copying, time.Hour), ""},
		{"but not if its moves hang", one, busy(migration.Committed, time.Hour), "start a (waiting) to beta"},
	})
}

func TestLinksSetThePace(t *testing.T) {
	next := paced(draining("a anywhere"))
	behindTwo := func(phase migration.Phase, bytes int64, limit int) *world {
		w := newWorld().on("alpha", "a").on("x", "b", "c").host("alpha", func(h *api.Host) { h.Facts.CPUs = 8 }).
			workload("a", func(w *api.Workload) { w.Status.RSS = gib }).
			workload("b", func(w *api.Workload) { w.Status.RSS = bytes }).
			move("", "b", "alpha", "gamma", phase).move("", "c", "alpha", "gamma", phase)
		w.Limit = limit
		return w
	}
	fast := behindTwo(migration.Copying, 1<<30, 0)
	fast.Now, fast.Migrations[0].Progress.PagesSent = noon.Add(time.Second), 512*mib/api.PageSize
	const starts = "start a (waiting) to beta"
	check(t, []rule{
		{"small ones leave room", next, behindTwo(migration.Copying, mib, 0), starts},
		{"a large one does not", next, behindTwo(migration.Copying, 1<<30, 0), ""},
		{"but for a short one", next, behindTwo(migration.Copying, 1<<30, 0).workload("a", func(w *api.Workload) { w.Status.RSS = mib }), starts},
		{"unless the link is fast", next, fast, starts},
		{"the fleet's limit", next, behindTwo(migration.Copying, mib, 2), ""},
		{"probation holds no place", next, behindTwo(migration.Released, 1<<30, 2), starts},
		{"but in a plan with limits of its own", draining("a anywhere"), behindTwo(migration.Released, mib, 0), ""},
	})
}

func TestMovesThatShareALinkMeasureItTogether(t *testing.T) {
	w := newWorld().move("", "a", "alpha", "beta", migration.Copying).move("", "b", "alpha", "gamma", migration.Copying)
	for i := range w.Migrations {
		w.Migrations[i].Phase, w.Migrations[i].Copied = migration.Done, api.Copied{Bytes: 2e9, Took: 3 * time.Second}
	}
	l := measureLinks(w.Migrations, noon.Add(time.Hour))
	for _, h := range w.Hosts {
		if speed := l.from(&h); speed != 1e9 {
			t.Errorf("%s sends %g bytes a second", h.Name, speed)
		}
	}
}

func TestAnObjectionToTheWorkloadItselfEndsTheSearch(t *testing.T) {
	check(t, []rule{{"io_uring", draining("a anywhere"), newWorld().on("alpha", "a").refuse("a", anywhere, "a ring"),
		lines("mark 0 a skipped: no host can take it: a ring", "running -> failed")}})
}

func TestAReturnKeepsAGroupApart(t *testing.T) {
	from := func(w *api.Workload) { w.Drained = []string{"alpha"} }
	w := newWorld().on("beta", "a", "c", "d").on("alpha", "b").web(api.GroupRules{Apart: "host"}, "a", "b").
		workload("a", from).workload("c", from)
	spec, stay := Return(api.ReturnRequest{Hosts: []string{"alpha"}}, w.State)
	if len(spec.Migrations) != 1 || spec.Migrations[0].Workload != "c" || len(stay) != 1 || stay[0].Reasons[0].Code != reason.GroupNotApart {
		t.Errorf("it moves %+v and leaves %+v", spec.Migrations, stay)
	}
}

func TestADrainOfManyHostsHasAValidName(t *testing.T) {
	if err := Validate(Drain(api.DrainRequest{Host: strings.Repeat("a", 63), Also: []string{"b"}})); err != nil {
		t.Error(err)
	}
}
