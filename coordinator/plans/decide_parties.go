package plans

import (
	"cmp"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// stalledAfter is how long after its last move a party that has begun no longer counts as under way.
const stalledAfter = time.Minute

// SplitAdvice names the operator's way to have a party parted.
const SplitAdvice = "to move the others all the same, repeat the command with --split, or give a plan file split: true"

// party is the items of a plan that take one route and may need each other. They all go to one host, or none goes.
type party struct {
	route
	heads []int // of the sets that are yet to leave
	away  []int // the items that have left

	target   string // "" if no host can take them now
	begun    bool   // something has gone to target, or is going there
	underWay bool   // it has begun, and has not stalled
	undone   bool   // something has gone back, or is going back
	claimed  int64  // bytes that are kept free on target for the heads

	checkedOn string // the host for which the doctor is checking heads now
	unchecked []int  // heads that the doctor must accept for target before the first one goes

	obstacles map[int]reason.Reason // by head: why it cannot go
	stays     reason.Reason         // why the other heads do not go either; no code if they may
	noTarget  reason.Reason         // why there is no target yet
	unsettled []int                 // heads that cannot move at the moment, and for which the others wait
}

// route is the host that an item leaves, and the target that its plan names.
type route struct{ from, to string }

// enclosed reports whether a workload shares neither its host's network nor its host's files, except for its volumes.
func enclosed(s workload.Spec) bool {
	return s.Pod != nil || s.HasOwnNetwork() && s.Traits().OwnRoot
}

// mayNeedEachOther returns those workloads of one host that are not known to be independent of the others. What is
// connected now proves nothing: a client may open a socket for each request, by a name that only its code has.
func mayNeedEachOther(all []*api.Workload) map[string]bool {
	tied := map[string]bool{}
	if !slices.ContainsFunc(all, func(w *api.Workload) bool { return !enclosed(w.Spec) }) {
		return tied
	}
	for _, w := range all {
		if !enclosed(w.Spec) || len(w.Spec.Carried()) > 0 {
			tied[w.Name] = true
		}
	}
	return tied
}

// routeOf returns an item's route. ok is false if the plan has nothing to move for it.
func (d *decision) routeOf(i int) (r route, ok bool) {
	item := &d.plan.Items[i]
	w := d.workload(item.Workload)
	r = route{from: w.Owner, to: anywhere}
	if item.From != "" && !d.drained[w.Owner] {
		r.from = item.From
	}
	if i < len(d.plan.Spec.Migrations) {
		r.to = d.plan.Spec.Migrations[i].To
	}
	mayLiveAway := w.Status.State == workload.Silent && w.Owner != r.from // the rest must not go to another host meanwhile
	lives := w.Name != "" && (gone(w).Code == "" || mayLiveAway)
	return r, lives && r.from != r.to && (d.drained[r.from] || !d.isDrain())
}

// formParties finds the plan's parties, and decides about each.
func (d *decision) formParties() {
	if d.plan.Spec.Split || d.s.Split {
		return
	}
	var routes []route
	byRoute := map[route][]int{}
	for i := range d.plan.Items {
		r, ok := d.routeOf(i)
		if !ok {
			continue
		}
		if byRoute[r] == nil {
			routes = append(routes, r)
		}
		byRoute[r] = append(byRoute[r], i)
	}
	for _, r := range routes {
		d.formParty(r, byRoute[r])
	}
	for _, begun := range []bool{true, false} { // those that have begun have the first claim to their target
		for _, p := range d.parties {
			if p.begun == begun {
				d.weigh(p)
			}
		}
	}
}

// formParty makes a party of the items of one route, unless they are independent or one set.
func (d *decision) formParty(r route, items []int) {
	var workloads []*api.Workload
	for _, i := range items {
		workloads = append(workloads, d.workloadAt(i))
	}
	tied := mayNeedEachOther(workloads)
	p := &party{route: r, obstacles: map[int]reason.Reason{}}
	for _, i := range items {
		if !slices.ContainsFunc(d.setAt(i), func(w *api.Workload) bool { return tied[w.Name] }) {
			continue
		}
		d.noteProgress(p, i)
		_, follows := d.headOf[i]
		switch {
		case d.workloadAt(i).Owner != r.from:
			p.away = append(p.away, i)
		case !follows:
			p.heads = append(p.heads, i)
		}
	}
	if len(p.heads) == 0 || len(p.heads)+len(p.away) == 1 {
		return
	}
	d.parties = append(d.parties, p)
	for _, i := range p.heads {
		d.partyOf[i] = p
	}
}

// noteProgress adds to a party what the plan has done to one of its items so far.
func (d *decision) noteProgress(p *party, i int) {
	item, w := &d.plan.Items[i], d.workloadAt(i)
	last, bound := d.migrations[item.Migration], d.bound[w.Name]
	p.checkedOn = cmp.Or(p.checkedOn, d.s.Checking[w.Name])
	if item.State == movedBack || bound == p.from || last != nil && last.Target == p.from {
		p.undone = true
	}
	switch {
	case w.Owner != p.from:
		p.target = w.Owner
	case item.State == moving:
		p.target = item.To
	case d.leaving(i):
		p.target = bound
	default:
		return
	}
	p.begun = true
	if d.leaving(i) || d.s.Now.Sub(ended(last)) < stalledAfter {
		p.underWay = true
	}
}

// leaving reports whether the plan's move of an item is being admitted or made.
func (d *decision) leaving(i int) bool {
	item := &d.plan.Items[i]
	by, starts := d.s.Starting[Move{item.Workload, d.bound[item.Workload]}]
	return item.State == moving || starts && by == d.plan.Spec.Name
}

// weigh chooses a party's target, or finds what keeps it from going.
func (d *decision) weigh(p *party) {
	p.heads = slices.DeleteFunc(p.heads, func(i int) bool { return d.leaving(i) || d.staysAlone(p, i) })
	if len(p.heads) == 0 {
		return
	}
	lasting := false
	if !p.begun {
		lasting = d.chooseForAll(p)
	}
	for _, i := range p.heads {
		item, w := d.plan.Items[i], d.workloadAt(i)
		if why := d.obstacle(p, i); why.Code != "" {
			p.obstacles[i] = why
		}
		switch {
		case p.obstacles[i].Code != "", d.failedForGood(item):
			p.blame(w.Name)
		case item.State == failed, w.Migration != "", w.Status.End.Restarts():
			p.unsettled = append(p.unsettled, i)
		}
	}
	switch {
	case p.stays.Code != "":
	case lasting:
		p.obstacles[p.heads[0]] = p.noTarget
		p.blame(d.workloadAt(p.heads[0]).Name)
	case p.undone, d.stopped().Code != "" && !d.finishes(p):
		p.stays = reason.New(reason.StaysWithOthers, "it stays, because not all that it may need or serve could move").WithCommand(SplitAdvice)
	case p.target != "":
		d.claim(p)
		p.unchecked = d.unchecked(p)
	}
}

// blame keeps a party on its host because of a workload that cannot go. The first one is named.
func (p *party) blame(name string) {
	if p.stays.Code == "" {
		p.stays = staysBecauseOf(name)
	}
}

func staysBecauseOf(name string) reason.Reason {
	return reason.New(reason.StaysWithOthers, "it stays with %s, which it may need or serve", name).WithCommand(SplitAdvice)
}

// staysAlone reports whether a head cannot go and has the fallback stay, by which the operator lets the others leave
// without it. It notes the obstacle.
func (d *decision) staysAlone(p *party, i int) bool {
	if !d.mayStay(d.workloadAt(i)) {
		return false
	}
	p.obstacles[i] = d.obstacle(p, i)
	return p.obstacles[i].Code != "" || d.failedForGood(d.plan.Items[i])
}

// obstacle returns the lasting reason why a head cannot go with its party, or the zero Reason.
func (d *decision) obstacle(p *party, i int) reason.Reason {
	if p.target != "" && !p.begun { // it was chosen because it takes them all
		return reason.Reason{}
	}
	to, why, transient := d.target(i, d.plan.Items[i], d.workloadAt(i))
	if to != "" || transient {
		return reason.Reason{}
	}
	return why
}

// failedForGood reports whether the plan will not try an item again.
func (d *decision) failedForGood(item api.PlanResult) bool {
	return item.State == failed && !d.mayRetry(item) || item.State == skipped && !d.isDrain()
}

// finishes reports whether a party goes on although its plan has stopped. Stopping half-way would part it.
func (d *decision) finishes(p *party) bool {
	return p != nil && p.underWay && p.stays.Code == "" && d.plan.Spec.OnFailure != onFailureMoveBack
}

// heldByParty reports whether a head must not begin now because of its party, and says why.
func (d *decision) heldByParty(i int, item api.PlanResult) bool {
	p := d.partyOf[i]
	switch {
	case p == nil:
		return false
	case p.undone && (item.State == skipped || item.State == movedBack): // it keeps its reason
	case p.checkedOn != "":
		d.waitAndKeepOpen(i, d.awaitChecks(p, i))
	case p.obstacles[i].Code != "":
		d.setItem(i, item, d.cannot(), d.orStays(i, p.obstacles[i]))
	case p.stays.Code != "":
		d.setItem(i, item, skipped, p.stays)
	case p.target == "":
		d.setItem(i, item, waiting, p.noTarget)
	case len(p.unsettled) > 0 && !slices.Contains(p.unsettled, i):
		d.awaited[anyMove] = true
		d.waitAndKeepOpen(i, reason.New(reason.WaitsForSet, "it goes when %s can, which it may need or serve", d.workloadAt(p.unsettled[0]).Name))
	case len(p.unchecked) > 0:
		d.waitAndKeepOpen(i, d.awaitChecks(p, i))
	default:
		return false
	}
	return true
}

// reunite brings back what has left of each party whose rest cannot follow.
func (d *decision) reunite() {
	for _, p := range d.parties {
		if p.stays.Code == "" {
			continue
		}
		for _, i := range slices.Backward(p.away) {
			if item := d.plan.Items[i]; d.wasHarmedOnArrival(item) && item.To != p.from { // it goes back like the others
				d.setItem(i, item, moved, reason.Reason{})
			}
			if item := d.plan.Items[i]; item.State == moved && !d.starting[item.Workload] {
				d.returnItem(i, item)
			}
			if d.plan.Items[i].State == moved {
				d.held = true
			}
		}
	}
}

// wasHarmedOnArrival reports whether an item has failed although it is on its target; see harm.
func (d *decision) wasHarmedOnArrival(item api.PlanResult) bool {
	m := d.migrations[item.Migration]
	return item.State == failed && m != nil && harm(m).Code != "" && reason.Find(item.Reasons, harm(m).Code).Code != ""
}

// midway reports whether cancelling a plan now could part workloads that may need each other.
func midway(p api.Plan, s State) bool {
	d := newDecision(p, s)
	d.arrange()
	return slices.ContainsFunc(d.parties, func(p *party) bool { return p.underWay })
}
