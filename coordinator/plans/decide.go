package plans

import (
	"cmp"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// State is the input of Next besides the plan.
type State struct {
	Now   time.Time
	Hosts []api.Host
	// Workloads includes at least those in the plan or on its hosts, the other members of their groups, and all that
	// are moving.
	Workloads  []api.Workload
	Owned      map[string]int  // by host: how many workloads it has, if not all are in Workloads
	Migrations []api.Migration // all that are not final, and all of this plan; others say how fast the links are
	Groups     map[string]api.GroupRules
	Limit      int              // of the fleet; see api.PlanLimit
	Files      map[string]int64 // by workload: bytes of volumes that it carries, as far as they are known
	// Refused holds the doctor's reason for each refused move. The host anywhere means that the workload itself is
	// refused.
	Refused map[Move]string
	// Starting maps the moves that are being admitted, but are not recorded yet, to their plans. They count towards the
	// limits and are not started again.
	Starting map[Move]string
	// Delayed holds the moves that failed to start for a temporary reason.
	Delayed map[Move]Delay
	// Seen holds the doctor's last result for each workload that it has checked, and Checking the target for which it is
	// checking one now.
	Seen     map[string]Seen
	Checking map[string]string
	// Claims are those of the other plans.
	Claims []Claim
	// Split treats every plan as if it had api.PlanSpec.Split.
	Split bool
	// Forbidden says why a scheduled plan must not begin. That run fails, and changes nothing.
	Forbidden reason.Reason

	index *index
	links links
}

// Seen is the doctor's result for a workload.
type Seen struct {
	Target string   // a host that accepts it; "" after a refusal
	Files  int64    // bytes of volumes that would be carried
	Set    []string // the workloads of its move, itself included
	Cold   bool     // it would move cold
}

// Delay says why a move could not begin, and when it is tried again.
type Delay struct {
	Why   reason.Reason
	Until time.Time
}

// Move is one workload to one host.
type Move struct{ Workload, Host string }

// refusal reports whether err rules out another attempt on the same host. All other errors count as temporary.
func refusal(err error) bool {
	kind := errs.KindOf(err)
	return kind == errs.Refused || kind == errs.Invalid || kind == errs.NotFound
}

// Next returns the actions that the plan takes now. It is deterministic.
func Next(p api.Plan, s State) []Action {
	if p.Spec.Drill != nil {
		return nextDrill(p, s.Now)
	}
	d := newDecision(p, s)
	switch p.State {
	case api.PlanScheduled:
		d.launch()
	case api.PlanRunning:
		d.settle()
		d.find()
		d.arrange()
		d.giveUp()
		d.reunite()
		d.check()
		d.begin()
		d.end()
	case api.PlanPaused:
		d.settle()
	case api.PlanMovingBack:
		d.settle()
		d.moveBack()
	case api.PlanCancelled:
		d.settle()
		d.cancel()
	}
	if len(d.awaited) > 0 && !d.finished {
		d.do(Await{d.awaited})
	}
	return d.actions
}

// launch starts a plan whose time has come. A drain cordons its hosts first, and its items are found now.
func (d *decision) launch() {
	if asleep(d.plan, d.s.Now) {
		return
	}
	items := d.firstItems()
	items = items[:min(len(items), maxItems)]
	if d.s.Forbidden.Code != "" {
		for i, item := range items {
			items[i] = d.withState(item, skipped, d.s.Forbidden)
		}
		set := d.ending(api.PlanFailed)
		set.Items = items
		d.do(set)
		return
	}
	for _, host := range d.plan.Spec.Drained() {
		if h := d.fleet.Host(host); h.Name != "" && !h.Cordoned {
			d.do(Cordon{host})
		}
	}
	d.do(SetState{From: d.plan.State, To: api.PlanRunning, Items: items})
}

// settle updates the items from the outcome of their migrations. It first adopts migrations that no item refers to,
// because a leader may have died between starting one and recording that in the plan.
func (d *decision) settle() {
	for i, item := range d.plan.Items {
		if m, ok := d.orphan(item); ok {
			item.Migration = m.ID
			if m.Target != item.From { // moving back, it keeps where it was from
				item.From, item.To = m.Source, m.Target
			}
			item.State, item.Reason, item.Reasons = moving, "", nil
			d.mark(i, item)
		}
		if d.hasHostAgain(item) {
			d.mark(i, d.withState(item, waiting, reason.Reason{}))
		}
		if item.State != moving {
			continue
		}
		m, known := d.migrations[item.Migration]
		back := known && m.Target == item.From
		switch {
		case !known && d.workload(item.Workload).Owner == item.To:
			item.State = moved // its record has been forgotten since
		case !known:
			item.State = waiting
		case m.Phase == migration.Done && harm(m).Code != "": // it has moved, but what has harmed it may harm the next one
			item.To = m.Target
			item = d.withState(item, failed, harm(m))
		case m.Phase == migration.Done && back:
			item.State = movedBack
		case m.Phase == migration.Done:
			item.State, item.To = moved, m.Target
		case m.Repeat.Due: // the next migration, if there is one, is adopted above
			continue
		case m.Phase == migration.RolledBack && back:
			item = d.withState(item, failed, notBack(undone(m)))
		case m.Phase == migration.RolledBack:
			item = d.withState(item, failed, undone(m))
		default:
			continue
		}
		d.mark(i, item)
	}
}

// stopped says why nothing new may begin: the deadline has passed, or something failed and the plan stops at that.
func (d *decision) stopped() reason.Reason {
	if d.late() {
		return reason.New(reason.DeadlinePassed, "the deadline passed").WithCommand("run the plan again, with a longer deadline")
	}
	if d.plan.Spec.OnFailure == onFailureContinue {
		return reason.Reason{}
	}
	if first := d.firstFailed(); first != nil {
		return reason.New(reason.PlanStopped, "the plan stopped when %s failed", first.Workload)
	}
	return reason.Reason{}
}

// giveUp skips what waits once the plan has stopped.
func (d *decision) giveUp() {
	why := d.stopped()
	if why.Code == "" {
		return
	}
	for i, item := range d.plan.Items {
		if item.State == waiting && !d.finishes(d.partyAt(i)) {
			d.mark(i, d.withState(item, skipped, why))
		}
	}
}

// begin starts what waits, in order, as far as limits and placement allow.
func (d *decision) begin() {
	var full reason.Reason
	for _, i := range d.order() {
		if full.Code == "" {
			full = d.planFull()
		}
		switch item := d.plan.Items[i]; {
		case d.late() && !d.finishes(d.partyAt(i)):
		case d.starting[item.Workload]:
			d.wait(i, reason.New(reason.WaitsForDoctor, "the doctor is looking whether it can move"))
		case !d.mayBegin(item):
			d.waitToRetry(i, item)
		case full.Code == "":
			d.beginItem(i, item)
		case item.State == waiting:
			d.wait(i, full)
		case gone(d.workload(item.Workload)).Code == "": // a drain has yet to check it again
			d.held = true
		}
	}
}

// partyAt returns the party of an item that is yet to leave, or nil.
func (d *decision) partyAt(i int) *party {
	if head, follows := d.headOf[i]; follows {
		return d.partyOf[head]
	}
	return d.partyOf[i]
}

// beginItem starts one item, or says why it waits, cannot be moved or need not be.
func (d *decision) beginItem(i int, item api.PlanResult) {
	w := d.workload(item.Workload)
	head, follows := d.headOf[i]
	known, why := w.Name != "", gone(w)
	switch {
	case !known && d.isDrain():
		d.setItem(i, item, skipped, reason.New(reason.NoSuchWorkload, "it has been removed"))
	case !known:
		d.setItem(i, item, failed, reason.New(reason.NoSuchWorkload, "there is no service of that name"))
	case d.isDrain() && !d.drained[w.Owner]:
		item.To = w.Owner
		d.setItem(i, item, moved, reason.Reason{Text: "it left by another's hand"})
	case w.Owner == item.To && !d.isDrain():
		d.setItem(i, item, moved, reason.Reason{Text: "it was on " + item.To + " already"})
	case why.Code != "":
		d.setItem(i, item, d.cannot(), why)
	case w.Migration != "":
		d.setItem(i, item, waiting, d.awaitMigration(w))
	case follows && item.State == movedBack:
	case follows && d.givenUp(head):
		d.setItem(i, item, skipped, d.staysWith(i, head))
	case follows, d.leader(w) != "":
		d.waitAndKeepOpen(i, d.awaitSet())
	case w.Status.End.Restarts():
		d.setItem(i, item, waiting, restarting(w))
	case d.heldByParty(i, item):
	default:
		if why := d.heldBack(w); why.Code != "" {
			d.waitAndKeepOpen(i, why)
			return
		}
		d.place(i, item, w)
	}
}

// end ends a run in which nothing is left to do or to wait for.
func (d *decision) end() {
	to := api.PlanDone
	for _, item := range d.plan.Items {
		switch {
		case d.held, item.State == moving, item.State == waiting, d.starting[item.Workload], d.isDrain() && d.mayRetry(item):
			return
		case (item.State == failed || item.State == skipped) && !d.isDrain():
			to = api.PlanFailed
		}
	}
	for host := range d.drained {
		if reason.Find(d.fleet.Host(host).Reasons, reason.WaitsForPoints).Code != "" && !d.late() {
			return
		}
	}
	if slices.ContainsFunc(d.plan.Spec.Drained(), func(host string) bool { return !d.empty(host) }) {
		undone := slices.ContainsFunc(d.parties, func(p *party) bool { return p.undone })
		if d.plan.Spec.Deadline > 0 && !d.late() && !undone {
			return // something may yet change: memory, a fixed host, a person's hand
		}
		to = api.PlanFailed
	}
	if d.firstFailed() != nil && d.plan.Spec.OnFailure == onFailureMoveBack && d.anyToMoveBack() {
		to = api.PlanMovingBack
	}
	d.finish(to)
}

// finish ends the run.
func (d *decision) finish(to api.PlanState) {
	d.finished = true
	d.do(d.ending(to))
}

// ending returns the change that ends a run; a plan with a cron form waits for its next tick instead.
func (d *decision) ending(to api.PlanState) SetState {
	set := SetState{From: d.plan.State, To: to}
	if to != api.PlanMovingBack && d.plan.Spec.Cron != "" {
		if next, err := nextTick(d.plan.Spec.Cron, d.s.Now); err == nil {
			set.To, set.NextRun = api.PlanScheduled, next
		}
	}
	return set
}

// moveBack moves the plan's workloads back, in reverse order. The plan's deadline does not apply to this rollback.
func (d *decision) moveBack() {
	left := false
	for i := len(d.plan.Items) - 1; i >= 0; i-- {
		item := d.plan.Items[i]
		switch {
		case item.State == waiting: // resumed after a pause that came before it was skipped
			d.setItem(i, item, skipped, reason.New(reason.PlanStopped, "the plan is being undone"))
		case item.State == moved && item.From != "" && !d.starting[item.Workload]:
			d.returnItem(i, item)
		}
		item = d.plan.Items[i]
		left = left || item.State == moving || item.State == moved && item.From != ""
	}
	if !left {
		d.finish(api.PlanFailed)
	}
}

func (d *decision) returnItem(i int, item api.PlanResult) {
	w, known := d.workloads[item.Workload]
	switch {
	case !known:
		d.setItem(i, item, failed, notBack(reason.New(reason.NoSuchWorkload, "it no longer exists")))
	case w.Owner == item.From:
		d.setItem(i, item, movedBack, reason.Reason{})
	case w.Owner != item.To:
		d.setItem(i, item, failed, notBack(reason.New(reason.WorkloadElsewhere, "it is on %s now", w.Owner)))
	case gone(w).Code != "":
		d.setItem(i, item, failed, notBack(gone(w)))
	case w.Migration != "":
		d.setItem(i, item, moved, notYetBack(d.awaitMigration(w)))
	case d.leader(w) != "":
		d.wait(i, notYetBack(d.awaitSet()))
	default:
		if why := cmp.Or(d.planFull(), d.heldBack(w)); why.Code != "" {
			d.wait(i, notYetBack(why))
			return
		}
		d.placeBack(i, item, w)
	}
}

// cancel skips what waits and asks for the undecided moves to be aborted; decided ones go on to their end.
func (d *decision) cancel() {
	for i, item := range d.plan.Items {
		switch m, known := d.migrations[item.Migration]; {
		case item.State == waiting:
			d.setItem(i, item, skipped, reason.New(reason.PlanCancelled, "the plan was cancelled"))
		case item.State == moving && known && !m.Phase.Decided():
			d.do(Abort{m.ID, "plan " + d.plan.Spec.Name + " was cancelled"})
		}
	}
}
