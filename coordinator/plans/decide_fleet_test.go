package plans

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/moves"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

const (
	gib        = 1 << 30
	tenGigabit = 1.25e9
	simDoctor  = 500 * time.Millisecond
	simPause   = 200 * time.Millisecond
)

// decideFleet carries out what Next and moves.Turns say on simulated hosts and links. Plans know what they would in
// production: free memory as of the last heartbeat, progress, and neither speeds nor how much will be sent again.
type decideFleet struct {
	State
	step  time.Duration
	sims  map[string]*simHost
	trees map[string]*simTree
	plans []*simPlan
	moves []*simMove // under way
	turns moves.Turns
	// onStart is told of each move as a plan begins it; fails says whether one is rolled back at its cut-over.
	onStart  func(t *simTree, to string)
	fails    func() bool
	refusals int
}

type simHost struct {
	*api.Host
	speed   float64
	free    int64
	out, in int
	sent    float64
}

type simTree struct {
	*api.Workload
	resent float64 // the part of its memory that is sent twice
	moves  int
}

type simPlan struct {
	api.Plan
	await Await
	due   bool
}

type simMove struct {
	Start
	plan     *simPlan
	tree     *simTree
	from, to *simHost
	index    int // in Migrations; -1 while the doctor looks
	since    time.Time
	sent     float64
	reserved int64
}

// newFleet makes hosts of 16 processors and 10 Gbit/s, each with trees of log-normal sizes that use a part of its memory.
func newFleet(r *rand.Rand, hosts, each int, use float64, sizes ...int64) *decideFleet {
	f := &decideFleet{step: 10 * time.Millisecond, sims: map[string]*simHost{}, trees: map[string]*simTree{}}
	f.State = State{Now: noon, Hosts: make([]api.Host, hosts), Workloads: make([]api.Workload, hosts*each), Starting: map[Move]string{}, Refused: map[Move]string{}}
	for i := range f.Hosts {
		h, size := &f.Hosts[i], sizes[i%len(sizes)]*gib
		h.Name, h.State = hostName(i), "up"
		h.Facts.CPUs, h.Facts.MemoryTotal, h.Facts.Lean, h.Facts.Engine.LazyPages = 16, size, true, true
		f.sims[h.Name] = &simHost{Host: h, speed: tenGigabit, free: size - 2*gib}
		parts, sum := make([]float64, each), 0.0
		for j := range parts {
			parts[j] = math.Exp(0.8 * r.NormFloat64())
			sum += parts[j]
		}
		for j, part := range parts {
			w := &f.Workloads[i*each+j]
			w.Name, w.Owner, w.Spec = fmt.Sprintf("w%d-%d", i, j), h.Name, independent
			w.Status.State, w.Status.RSS = workload.Running, int64(part/sum*use*float64(size))
			f.sims[h.Name].free -= w.Status.RSS
			f.trees[w.Name] = &simTree{Workload: w, resent: r.Float64() / 2}
		}
	}
	f.beat()
	return f
}

func hostName(i int) string { return fmt.Sprintf("h%05d", i) }

// drainOf asks for the drain of n hosts from the first.
func drainOf(first, n int) api.DrainRequest {
	req := api.DrainRequest{Host: hostName(first)}
	for i := 1; i < n; i++ {
		req.Also = append(req.Also, hostName(first+i))
	}
	return req
}

// focus keeps of the workloads those of the first n hosts, as the coordinator does for a drain of them.
func (f *decideFleet) focus(n int) {
	each := len(f.Workloads) / len(f.Hosts)
	f.Workloads, f.Owned = f.Workloads[:n*each], map[string]int{}
	for _, h := range f.Hosts[n:] {
		f.Owned[h.Name] = each
	}
}

func (f *decideFleet) beat() {
	for _, h := range f.sims {
		h.Facts.MemoryFree, h.LastSeen = h.free, f.Now
	}
	for _, p := range f.plans {
		p.due = true
	}
}

// run carries out drains together and returns how long they took, an hour at most.
func (f *decideFleet) run(drains ...api.DrainRequest) time.Duration {
	begun := f.Now
	f.plans = nil
	for _, req := range drains {
		p := api.Plan{Spec: withDefaults(Drain(req)), State: api.PlanScheduled}
		f.plans = append(f.plans, &simPlan{Plan: p, due: true})
	}
	for f.decide() && f.Now.Sub(begun) < time.Hour {
		f.Now = f.Now.Add(f.step)
		f.send()
		f.moves = slices.DeleteFunc(f.moves, f.advance)
		if f.Now.Nanosecond() == 0 {
			f.beat()
		}
	}
	return f.Now.Sub(begun)
}

func (f *decideFleet) decide() (active bool) {
	s := f.State
	for _, p := range f.plans {
		if p.due && Active(p.Plan) {
			s, p.due, p.await = s.Indexed(), false, Await{}
			for _, a := range Next(p.Plan, s) {
				f.do(p, a)
			}
		}
		active = active || Active(p.Plan)
	}
	return active
}

func (f *decideFleet) do(p *simPlan, a Action) {
	switch a := a.(type) {
	case Await:
		p.await = a
	case Cordon:
		f.sims[a.Host].Cordoned = true
	case Mark:
		if a.Index == len(p.Items) {
			p.Items = append(p.Items, a.Item)
		}
		p.Items[a.Index] = a.Item
	case SetState:
		if p.State, p.due = a.To, true; a.From == api.PlanScheduled {
			p.Started, p.Items = f.Now, a.Items
		}
	case Start:
		t := f.trees[a.Item.Workload]
		if f.onStart != nil {
			f.onStart(t, a.To)
		}
		f.Starting[Move{t.Name, a.To}] = p.Spec.Name
		f.moves = append(f.moves, &simMove{Start: a, plan: p, tree: t, from: f.sims[t.Owner], to: f.sims[a.To], index: -1, since: f.Now})
	}
}

func (v *simMove) left() float64 { return float64(v.tree.Status.RSS)*(1+v.tree.resent) - v.sent }

// send gives each copy an equal share of both its links, whichever is less.
func (f *decideFleet) send() {
	sending := slices.DeleteFunc(slices.Clone(f.moves), func(v *simMove) bool { return v.index < 0 || v.left() < 1 })
	for _, v := range sending {
		v.from.out++
		v.to.in++
	}
	for _, v := range sending {
		n := min(v.left(), f.step.Seconds()*min(v.from.speed/float64(v.from.out), v.to.speed/float64(v.to.in)))
		v.sent, v.from.sent = v.sent+n, v.from.sent+n
		p := &f.Migrations[v.index].Progress
		if p.PagesSent = uint64(v.sent / api.PageSize); v.sent >= float64(v.tree.Status.RSS) {
			p.PagesLeft = uint64(max(0, v.left()) / api.PageSize)
		}
	}
	for _, v := range sending {
		v.from.out, v.to.in = 0, 0
	}
}

// advance takes a move to its next phase if it is time, and says whether it has ended.
func (f *decideFleet) advance(v *simMove) (over bool) {
	lasts := f.Now.Sub(v.since)
	if v.index < 0 {
		return lasts >= simDoctor && !f.admit(v)
	}
	switch m := &f.Migrations[v.index]; {
	case m.Phase == migration.Copying && v.left() < 1 && f.inTurn(m):
		m.Copied = api.Copied{Bytes: int64(v.sent), Took: lasts}
		f.enter(v, migration.Frozen)
	case m.Phase == migration.Frozen && lasts >= simPause && f.fails != nil && f.fails():
		v.to.free, v.tree.Migration = v.to.free+v.reserved, ""
		f.enter(v, migration.RolledBack)
	case m.Phase == migration.Frozen && lasts >= simPause:
		v.tree.Owner, m.Blackout = v.To, simPause
		f.enter(v, migration.Released)
	case m.Phase == migration.Released && lasts >= migration.DefaultProbation:
		v.from.free, v.to.free = v.from.free+v.tree.Status.RSS, v.to.free+v.reserved-v.tree.Status.RSS
		v.tree.Migration, v.tree.moves = "", v.tree.moves+1
		f.enter(v, migration.Done)
	}
	return v.tree.Migration == ""
}

func (f *decideFleet) inTurn(m *api.Migration) bool {
	r := record.Migration{ID: m.ID, Source: m.Source, Target: m.Target, Phase: m.Phase, Plan: m.Plan, Deadline: f.Now.Add(time.Hour)}
	return f.turns.Ask(r, true, simPause, f.Now) == nil
}

func (f *decideFleet) admit(v *simMove) bool {
	move, memory := Move{v.tree.Name, v.To}, v.tree.Status.Memory()
	delete(f.Starting, move)
	v.plan.due = true
	if v.reserved = workload.MemoryNeed(memory); v.reserved > v.to.free && v.to.Facts.Lean {
		v.reserved = workload.LeanNeed(memory)
	}
	if v.reserved > v.to.free {
		f.Refused[move], f.refusals = "no memory", f.refusals+1
		return false
	}
	v.to.free, v.index = v.to.free-v.reserved, len(f.Migrations)
	id := migration.ID(fmt.Sprint("m", v.index))
	f.Migrations = append(f.Migrations, api.Migration{ID: id, Workload: v.tree.Name, Source: v.tree.Owner, Target: v.To, Plan: v.plan.Spec.Name})
	v.tree.Migration, v.Item.Migration = id, id
	v.plan.Items[v.Index] = v.Item
	f.enter(v, migration.Copying)
	return true
}

func (f *decideFleet) enter(v *simMove, phase migration.Phase) {
	m := &f.Migrations[v.index]
	m.Phase, m.Transitions, v.since = phase, append(m.Transitions, api.Transition{Phase: phase, Time: f.Now}), f.Now
	if !phase.Decided() {
		return
	}
	f.inTurn(m) // which ends it
	for _, p := range f.plans {
		p.due = p.due || p == v.plan || p.await.Concerned(Concern{m.Source, m.Target, v.tree.Group, m.Workload})
	}
}

// bound returns the largest of bytes ÷ speed over the links of the sources, in seconds. Those of the targets are left
// out: a bad choice of targets would raise it.
func (f *decideFleet) bound() (most float64) {
	for _, h := range f.sims {
		most = max(most, h.sent/h.speed)
	}
	return most
}

// stayed counts the trees on hosts that are cordoned.
func (f *decideFleet) stayed() (n int) {
	for _, t := range f.trees {
		if f.sims[t.Owner].Cordoned {
			n++
		}
	}
	return n
}
