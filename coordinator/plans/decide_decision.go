package plans

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// decision is the working state of one call of Next: the plan with the actions so far applied, and the counters.
type decision struct {
	plan    api.Plan
	s       State
	actions []Action

	*index
	traffic
	fleet    *placement.Fleet
	drained  map[string]bool              // the hosts that the plan empties
	latest   map[string]*api.Migration    // of this run of the plan, by workload
	failures map[string][]*api.Migration  // of this run of the plan, by workload: those rolled back
	refused  map[string]map[string]string // by workload and host
	starting map[string]bool              // workloads whose move is being admitted
	held     bool                         // an item waits for its turn, whatever its state
	finished bool                         // the run ends with these actions
	awaited  map[Concern]bool

	headOf    map[int]int   // by item: the one whose move takes it along
	followers map[int][]int // the reverse
	parties   []*party
	partyOf   map[int]*party    // by head
	expected  map[string]string // by workload: the host that a Claim has for it
}

// index holds lookup tables for a State.
type index struct {
	hosts      *placement.Fleet
	workloads  map[string]*api.Workload
	byOwner    map[string][]*api.Workload
	members    map[string][]*api.Workload // by group, of those that are kept apart
	sets       map[string][]string        // the members, by the name of their set
	migrations map[migration.ID]*api.Migration
}

// Indexed returns the state with indexes, for several plans to share. Its hosts, workloads and migrations must not
// change afterwards.
func (s State) Indexed() State {
	if s.index != nil {
		return s
	}
	x := &index{
		hosts: placement.NewFleet(s.Hosts), workloads: make(map[string]*api.Workload, len(s.Workloads)),
		byOwner: map[string][]*api.Workload{}, members: map[string][]*api.Workload{}, sets: map[string][]string{},
		migrations: make(map[migration.ID]*api.Migration, len(s.Migrations)),
	}
	for i := range s.Workloads {
		w := &s.Workloads[i]
		x.workloads[w.Name], x.byOwner[w.Owner] = w, append(x.byOwner[w.Owner], w)
		if set := w.SetName(); set != "" {
			x.sets[set] = append(x.sets[set], w.Name)
		}
		if s.Groups[w.Group].Apart != "" {
			x.members[w.Group] = append(x.members[w.Group], w)
		}
	}
	x.hosts.CountWorkloads(func(host string) int { return max(s.Owned[host], len(x.byOwner[host])) })
	for i := range s.Migrations {
		x.migrations[s.Migrations[i].ID] = &s.Migrations[i]
	}
	s.index, s.links = x, measureLinks(s.Migrations, s.Now)
	return s
}

// noWorkload is returned in place of a workload that does not exist. It must not be modified.
var noWorkload api.Workload

// workload returns the workload of that name; it has no name if there is none.
func (x *index) workload(name string) *api.Workload { return cmp.Or(x.workloads[name], &noWorkload) }

func newDecision(p api.Plan, s State) *decision {
	p.Items, s = slices.Clone(p.Items), s.Indexed()
	d := &decision{
		plan: p, s: s, index: s.index, fleet: s.index.hosts.Clone(),
		traffic: newTraffic(),
		drained: map[string]bool{}, latest: map[string]*api.Migration{}, failures: map[string][]*api.Migration{},
		refused: map[string]map[string]string{}, starting: map[string]bool{}, awaited: map[Concern]bool{},
		headOf: map[int]int{}, followers: map[int][]int{}, partyOf: map[int]*party{}, expected: map[string]string{},
	}
	for _, c := range s.Claims {
		d.countClaim(c)
	}
	for _, host := range p.Spec.Drained() {
		d.drained[host] = true
	}
	for move, why := range s.Refused {
		if d.refused[move.Workload] == nil {
			d.refused[move.Workload] = map[string]string{}
		}
		d.refused[move.Workload][move.Host] = why
	}
	for i := range s.Migrations {
		m := &s.Migrations[i]
		ours := m.Plan != "" && m.Plan == p.Spec.Name
		if ours && !began(m).Before(p.Started) {
			if !began(m).Before(began(d.latest[m.Workload])) {
				d.latest[m.Workload] = m
			}
			if m.Phase == migration.RolledBack && m.Repeat.Migration == "" {
				d.failures[m.Workload] = append(d.failures[m.Workload], m)
			}
		}
		switch {
		case !m.Phase.Final():
			d.count(flight{d.workload(m.Workload), m.Source, m.Target, ours, m})
		case m.Repeat.Due: // it keeps its turn
			d.count(flight{d.workload(m.Workload), m.Source, m.Target, ours, nil})
		default:
			d.countEnded(m)
		}
	}
	for move, by := range s.Starting {
		d.starting[move.Workload] = true
		if w := d.workload(move.Workload); w.Migration == "" { // else it has been admitted, and counted above
			d.count(flight{w, w.Owner, move.Host, by == p.Spec.Name, nil})
		}
	}
	return d
}

// arrange finds the sets and the parties among the items.
func (d *decision) arrange() {
	d.findHeads()
	d.formParties()
}

// workloadAt returns the workload of an item.
func (d *decision) workloadAt(i int) *api.Workload { return d.workload(d.plan.Items[i].Workload) }

func began(m *api.Migration) time.Time {
	if m == nil || len(m.Transitions) == 0 {
		return time.Time{}
	}
	return m.Transitions[0].Time
}

func ended(m *api.Migration) time.Time {
	if m == nil || len(m.Transitions) == 0 {
		return time.Time{}
	}
	return m.Transitions[len(m.Transitions)-1].Time
}

func (d *decision) do(a Action) { d.actions = append(d.actions, a) }

// mark records an item that changed.
func (d *decision) mark(i int, item api.PlanResult) {
	was := ""
	if i < len(d.plan.Items) {
		was = d.plan.Items[i].State
		d.plan.Items[i] = item
	} else {
		d.plan.Items = append(d.plan.Items, item)
	}
	d.do(Mark{Index: i, Was: was, Item: item})
}

// start begins a move and counts it, unless the last try has just failed.
func (d *decision) start(i int, item api.PlanResult, w *api.Workload, to string) {
	if delay, ok := d.s.Delayed[Move{w.Name, to}]; ok {
		d.wait(i, delay.Why)
		if d.s.Now.Before(delay.Until) {
			d.starting[w.Name] = true // the plan does not end meanwhile
			return
		}
	}
	was := item.State
	item.State, item.Reason, item.Reasons = moving, "", nil
	d.plan.Items[i] = item
	d.count(flight{w, w.Owner, to, true, nil})
	d.do(Start{Index: i, Was: was, To: to, Item: item})
}

// orphan returns a migration of this run that moves the item but is not recorded in it.
func (d *decision) orphan(item api.PlanResult) (*api.Migration, bool) {
	m, ok := d.latest[item.Workload]
	known, has := d.migrations[item.Migration]
	return m, ok && m.ID != item.Migration && (!has || began(m).After(began(known)))
}

func (d *decision) isDrain() bool { return d.plan.Spec.Drain != "" }

func (d *decision) late() bool {
	return d.plan.Spec.Deadline > 0 && !d.s.Now.Before(d.plan.Started.Add(d.plan.Spec.Deadline))
}

func (d *decision) firstFailed() *api.PlanResult {
	for _, item := range d.plan.Items {
		if item.State == failed {
			return &item
		}
	}
	return nil
}

func (d *decision) anyToMoveBack() bool {
	return slices.ContainsFunc(d.plan.Items, func(i api.PlanResult) bool { return i.State == moved && i.From != "" })
}

// cannot returns the state for an item that cannot be moved: skipped in a drain, which retries it, and otherwise
// failed.
func (d *decision) cannot() string {
	if d.isDrain() {
		return skipped
	}
	return failed
}

// mayStay reports whether the plan succeeds although it cannot move a workload.
func (d *decision) mayStay(w *api.Workload) bool {
	return d.isDrain() && w.Spec.Fallback == workload.Stay
}

// onHosts lists the workloads of the drained hosts, largest first. So those that are hard to place go while there is
// capacity, and the slowest do not start last.
func (d *decision) onHosts() (on []*api.Workload) {
	for host := range d.drained {
		on = append(on, d.byOwner[host]...)
	}
	slices.SortFunc(on, largestFirst)
	return on
}

func largestFirst(a, b *api.Workload) int {
	return cmp.Or(cmp.Compare(b.Status.RSS, a.Status.RSS), strings.Compare(a.Name, b.Name))
}

// empty says whether a host has been heard of and has no workload left that lives and must leave.
func (d *decision) empty(host string) bool {
	return d.fleet.Host(host).State != "silent" &&
		!slices.ContainsFunc(d.byOwner[host], func(w *api.Workload) bool { return gone(w).Code == "" && !d.mayStay(w) })
}
