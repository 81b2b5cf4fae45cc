package plans

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/testseed/property"
)

// adopted puts workloads on a host that share its network and its files.
func (w *world) adopted(host string, names ...string) *world {
	for _, name := range names {
		w.on(host, name).workload(name, func(x *api.Workload) { x.Spec = workload.Spec{Kind: workload.Adopt} })
	}
	return w
}

// passed notes that the doctor accepts workloads for a host.
func (w *world) passed(host string, names ...string) *world {
	if w.Seen == nil {
		w.Seen = map[string]Seen{}
	}
	for _, name := range names {
		w.Seen[name] = Seen{Target: host}
	}
	return w
}

func TestOnlyWhatSharesNothingIsKnownToBeIndependent(t *testing.T) {
	withVolume := independent
	withVolume.Volumes = []workload.Volume{{Host: "/srv/db", Inside: "/data"}}
	specs := map[string]workload.Spec{
		"unit":     {Kind: workload.Adopt, Address: "10.0.0.50/24"},
		"address":  {Kind: workload.Run, Address: "10.0.0.51/24"},
		"root":     {Kind: workload.Run, Rootfs: "/srv/root"},
		"enclosed": independent,
		"volume":   withVolume,
	}
	for given, want := range map[string]string{
		"unit address root": "address root unit", "unit enclosed": "unit", "unit volume": "unit volume", "enclosed volume": "",
	} {
		var all []*api.Workload
		for name := range strings.FieldsSeq(given) {
			all = append(all, &api.Workload{Name: name, Spec: specs[name]})
		}
		if got := strings.Join(slices.Sorted(maps.Keys(mayNeedEachOther(all))), " "); got != want {
			t.Errorf("of %s, these may need each other: %q, want %q", given, got, want)
		}
	}
}

func TestAPartyIsCheckedWholeAndGoesToOneHost(t *testing.T) {
	both := draining("db anywhere", "site anywhere")
	w := func() *world { return newWorld().adopted("alpha", "db", "site") }
	const ring, held = "mark 1 site skipped: no host can take it: a ring", "mark 0 db skipped: it stays with site, which it may need or serve"
	check(t, []rule{
		{"the checks come first", both, w(), lines("check db on beta", "check site on beta")},
		{"one that has passed waits for the other", both, w().passed("gamma", "db"), "check site on gamma"},
		{"then all go", both, w().passed("gamma", "db", "site"), lines("start db (waiting) to gamma", "start site (waiting) to gamma")},
		{"a host that refuses one gets none", both, w().passed("beta", "db").refuse("site", "beta", "x"), "check site on delta"},
		{"if one cannot go, none does", both, w().passed("beta", "db").refuse("site", anywhere, "a ring"), lines(held, ring, "running -> failed")},
		{"but what is independent does", draining("db anywhere", "site anywhere", "box anywhere"), w().on("alpha", "box").refuse("site", anywhere, "a ring"),
			lines(held, ring, "start box (waiting) to beta")},
		{"unless the operator says so", with(both, func(p *api.Plan) { p.Spec.Split = true }), w().refuse("site", anywhere, "a ring"),
			lines("start db (waiting) to beta", ring)},
		{"as by the fallback stay", both, w().refuse("site", anywhere, "a ring").workload("site", func(w *api.Workload) { w.Spec.Fallback = workload.Stay }),
			lines("start db (waiting) to beta", "mark 1 site skipped: it cannot move, and stays: it goes down with alpha, and starts when that has booted")},
		{"what has ended holds nothing back", both, w().workload("site", func(w *api.Workload) { w.Status.State = workload.Exited }),
			lines("start db (waiting) to beta", "mark 1 site skipped: it has exited: there is nothing to move")},
		{"each has a host, but none takes both", with(both, func(p *api.Plan) { p.Spec.DrainTo = []string{"beta", "gamma"} }),
			w().refuse("db", "beta", "x").refuse("site", "gamma", "y"),
			lines("mark 0 db skipped: no host can take it with all that it may need or serve: alpha: it is there already; beta: x; "+
				"delta: it is not among the targets that were named; gamma: y",
				"mark 1 site skipped: it stays with db, which it may need or serve", "running -> failed")},
		{"a list of moves likewise", running("db beta", "site beta"), w().refuse("site", "beta", "x"), lines(held, "mark 1 site failed: beta: x", "running -> failed")},
		{"a list that names two hosts says so", running("db beta", "site gamma"), w().refuse("site", "gamma", "x"),
			lines("start db (waiting) to beta", "mark 1 site failed: gamma: x")},
	})
}

func TestAPartyThatHasBegunIsNotLeftParted(t *testing.T) {
	const db = "db gamma moved from alpha m-0"
	w := func() *world {
		return newWorld().adopted("gamma", "db").adopted("alpha", "site").move("p", "db", "alpha", "gamma", migration.Done)
	}
	late := func(p api.Plan) api.Plan { return with(p, func(p *api.Plan) { p.Spec.Deadline = time.Second }) }
	at := func(w *world, after time.Duration) *world { w.Now = noon.Add(after); return w }
	failures := func(n int) *world {
		w := w()
		for range n {
			w.move("p", "site", "alpha", "gamma", migration.RolledBack)
		}
		return at(w, time.Hour)
	}
	check(t, []rule{
		{"the rest follows", draining(db, "site anywhere"), w(), "start site (waiting) to gamma"},
		{"also after the deadline", late(draining(db, "site anywhere")), at(w(), 2*time.Second), "start site (waiting) to gamma"},
		{"but not for ever", late(draining(db, "site anywhere")), at(w(), time.Hour), lines("mark 1 site skipped: the deadline passed", "start db (moved) to alpha")},
		{"a failure is tried again on the same host", draining(db, "site gamma failed from alpha m-1"), failures(1), "start site (failed) to gamma"},
		{"the last one undoes the others", draining(db, "site gamma failed from alpha m-3"), failures(3), "start db (moved) to alpha"},
		{"so does a late refusal", draining(db, "site anywhere"), w().refuse("site", "gamma", "x"), lines("start db (moved) to alpha", "mark 1 site skipped: gamma: x")},
		{"and it does not begin again", with(draining("db gamma moved-back from alpha m-9", "site anywhere skipped"), func(p *api.Plan) { p.Spec.Deadline = time.Hour }),
			newWorld().adopted("alpha", "db", "site"), "running -> failed"},
	})
	cordoned := Next(draining(db, "site anywhere"), w().host("gamma", func(h *api.Host) { h.Cordoned = true }).State)
	if mark := cordoned[1].(Mark); mark.Item.Reasons[0].Code != reason.HostCordoned {
		t.Errorf("after a cordon of its target: %s", said(cordoned))
	}
	silent := w().host("gamma", func(h *api.Host) { h.State = "silent" }).workload("db", func(x *api.Workload) { x.Status.State = workload.Silent })
	if actions := said(Next(draining(db, "site anywhere"), silent.State)); strings.Contains(actions, "start site") {
		t.Errorf("while its target is silent: %s", actions)
	}
	crash := reason.Reason{Code: reason.WorkloadCrashed, Text: "it has died"}
	crashed, hit := failures(3), draining("db gamma failed from alpha m-0", "site gamma failed from alpha m-3")
	crashed.Migrations[0].Crash = crash
	hit.Items[0].Reasons = []reason.Reason{crash}
	if actions := said(Next(hit, crashed.State)); !strings.Contains(actions, "start db (moved) to alpha") {
		t.Errorf("after a death in probation: %s", actions)
	}
	if !midway(draining(db, "site anywhere"), w().State) || midway(draining("db anywhere", "site anywhere"), newWorld().adopted("alpha", "db", "site").State) {
		t.Error("a plan is midway only once a party has begun")
	}
}

func TestPartiesDoNotCountOnTheSameRoom(t *testing.T) {
	w := newWorld().adopted("alpha", "a1", "a2", "a3").adopted("beta", "b1", "b2", "b3")
	for i := range w.Workloads {
		w.Workloads[i].Status.RSS = 3 << 29
	}
	targets := map[string]bool{}
	for _, item := range Rehearse(Drain(api.DrainRequest{Host: "alpha", Also: []string{"beta"}}), w.State).Items {
		targets[item.From+" "+item.To] = true
	}
	if got := fmt.Sprint(slices.Sorted(maps.Keys(targets))); got != "[alpha delta beta gamma]" {
		t.Errorf("they would go %s", got)
	}
}

func TestAReturnLeavesTogetherWhatAGroupKeepsAway(t *testing.T) {
	w := newWorld().adopted("beta", "db", "site").adopted("alpha", "replica")
	w.Groups = map[string]api.GroupRules{"dbs": {Apart: api.ApartByHost}}
	w.workload("replica", func(x *api.Workload) { x.Group = "dbs" })
	w.workload("db", func(x *api.Workload) { x.Group, x.Drained = "dbs", []string{"alpha"} })
	w.workload("site", func(x *api.Workload) { x.Drained = []string{"alpha"} })
	for split, want := range map[bool]int{false: 0, true: 1} {
		spec, stay := Return(api.ReturnRequest{Hosts: []string{"alpha"}, Split: split}, w.State)
		if len(spec.Migrations) != want || len(stay) != 2-want || !split && stay[1].Reasons[0].Code != reason.StaysWithOthers {
			t.Errorf("with split %v it moves %+v, and leaves %+v", split, spec.Migrations, stay)
		}
	}
}

func TestAnyPlanLeavesAPartyOnOneHostUnlessTheWayBackFails(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		c := &cluster{t: t, world: newWorld()}
		spec := Drain(api.DrainRequest{Host: "alpha"})
		listed, to := rapid.Bool().Draw(t, "listed"), rapid.SampledFrom([]string{anywhere, "beta"}).Draw(t, "to")
		if listed {
			spec = api.PlanSpec{Name: "p", OnFailure: rapid.SampledFrom([]string{"continue", "stop", "move-back"}).Draw(t, "on failure")}
		}
		for i := range rapid.IntRange(2, 10).Draw(t, "workloads") {
			c.adopted("alpha", fmt.Sprint("w", i))
			if listed {
				spec.Migrations = append(spec.Migrations, api.PlanItem{Workload: fmt.Sprint("w", i), To: to})
			}
		}
		spec.Deadline = time.Duration(rapid.IntRange(0, 20).Draw(t, "deadline")) * time.Second
		drawLimits(t, &spec)
		var err error
		c.plan, err = NewPlan(spec, noon)
		if err != nil {
			t.Fatal(err)
		}
		c.run()
		parted := slices.ContainsFunc(c.Workloads, func(w api.Workload) bool { return w.Owner != c.Workloads[0].Owner })
		failedBack := slices.ContainsFunc(c.Migrations, func(m api.Migration) bool { return m.Target == "alpha" && m.Phase == migration.RolledBack })
		if parted && !failedBack || (c.plan.State == api.PlanDone) != (!parted && c.Workloads[0].Owner != "alpha") {
			t.Fatalf("it ended %s with %+v", c.plan.State, c.plan.Items)
		}
	})
}
