package plans

import (
	"cmp"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// place starts an item on the host it names or on the best there is, or says why it cannot be yet or at all.
func (d *decision) place(i int, item api.PlanResult, w *api.Workload) {
	to, why, transient := d.target(i, item, w)
	switch {
	case to != "":
		item.From, item.To = w.Owner, to
		d.start(i, item, w, to)
	case why.Code == reason.WaitsForTurn:
		d.waitAndKeepOpen(i, why)
	case transient:
		d.setItem(i, item, waiting, why)
	default:
		d.setItem(i, item, d.cannot(), d.orStays(i, why))
	}
}

// orStays returns why a workload cannot move, unless a drain leaves it on its host on purpose.
func (d *decision) orStays(i int, why reason.Reason) reason.Reason {
	w := d.workloadAt(i)
	if !d.mayStay(w) {
		return why
	}
	return reason.New(reason.WorkloadStays, "it cannot move, and stays: it goes down with %s, and starts when that has booted", w.Owner).
		WithCommand("drover doctor %s --to %s says why", w.Name, d.askedTarget())
}

// askedTarget returns the target for advice about a move whose host the plan chooses: one that was named, if any was.
func (d *decision) askedTarget() string {
	if named := d.plan.Spec.DrainTo; len(named) > 0 {
		return named[0]
	}
	return anywhere
}

// target returns the host for an item, or "" with the reason and whether it may pass by itself.
func (d *decision) target(i int, item api.PlanResult, w *api.Workload) (to string, why reason.Reason, transient bool) {
	q := d.question(item, w)
	if p := d.partyOf[i]; p != nil && p.target != "" {
		return d.withParty(p, q)
	}
	if item.To != anywhere && !d.isDrain() {
		return d.named(item.To, q)
	}
	if why := d.refusedEverywhere(q); why.Code != "" {
		return "", why, false
	}
	switch c := d.choose(q, item, w); {
	case c.Now != "" && (c.Soon == "" || d.hangs(c.Soon)):
		return c.Now, why, false
	case c.Now != "":
		d.awaited[anyMove] = true
		return "", d.waitsForTurn("%s is busy, and suits it better than the hosts that are not", c.Soon), true
	case c.Soon != "":
		d.awaited[anyMove] = true
		if d.fleet.Host(c.Soon).Full && !d.plan.Spec.ByLinks {
			return "", d.waitsForTurn("the plan moves %d at once to a host, and each that could take it has as many", d.plan.Spec.PerTarget), true
		}
		return "", d.waitsForTurn("each host that could take it is busy"), true
	}
	text, transient := d.fleet.WhyNot(q)
	return "", d.noHost(w, text), transient
}

// hangs reports whether a host is at its limit with moves that were decided long ago. Such a host is not worth waiting
// for.
func (d *decision) hangs(host string) bool {
	h := d.fleet.Host(host)
	return h.Full && h.Returning == 0
}

// refusedEverywhere says that the doctor's objection is to the workload itself; it has no code if there is none.
func (d *decision) refusedEverywhere(q placement.Question) reason.Reason {
	if why := q.Exclude[anywhere]; why != "" {
		return reason.New(reason.NoHostFits, "no host can take it: %s", why).
			WithCommand("drover doctor %s --to %s says how to mend it", q.Workload, d.askedTarget())
	}
	return reason.Reason{}
}

// named says whether the one host that is asked for can take the workload now.
func (d *decision) named(host string, q placement.Question) (to string, why reason.Reason, transient bool) {
	h := d.fleet.Host(host)
	if h.Name == "" {
		return "", reason.New(reason.NoSuchHost, "there is no host %s", host), false
	}
	r, ok := h.Fit(q)
	if ok && !h.Full {
		return host, why, false
	}
	d.awaited[Concern{Target: host}] = true
	switch {
	case !ok:
		why, why.Text = r.Reason, r.String()
		return "", why, r.Passing
	case d.plan.Spec.ByLinks:
		return "", d.waitsForTurn("the link of %s is busy with other moves", host), true
	}
	return "", d.waitsForTurn("the plan moves %d at once to %s", d.plan.Spec.PerTarget, host), true
}

func (d *decision) placeBack(i int, item api.PlanResult, w *api.Workload) {
	q := d.question(item, w)
	q.Only = nil
	to, why, transient := d.named(item.From, q)
	switch {
	case to != "":
		item.Options.Clients = workerapi.LeaveClients // it goes back to where they have known it
		d.start(i, item, w, to)
	case why.Code == reason.WaitsForTurn:
		d.wait(i, notYetBack(why))
	case transient:
		d.setItem(i, item, moved, notYetBack(why))
	default:
		d.setItem(i, item, failed, notBack(why))
	}
}

func (d *decision) question(item api.PlanResult, w *api.Workload) placement.Question {
	source := &d.fleet.Host(w.Owner).Facts
	q := placement.Question{
		Workload: w.Name, Source: w.Owner, Version: source.Engine.Version, Exclude: d.refused[w.Name], Rules: d.s.Groups[w.Group],
		Only: d.plan.Spec.DrainTo,
	}
	for _, m := range d.failures[w.Name] {
		q.Tried = append(q.Tried, m.Target)
	}
	for _, member := range d.members[w.Group] {
		if state := member.Status.State; member.Name == w.Name || state == workload.Exited || state == workload.Lost {
			continue
		}
		q.Mates = append(q.Mates, cmp.Or(d.bound[member.Name], d.expected[member.Name], member.Owner))
	}
	q.With, _ = d.set(w)
	return q.Needing(w.Status.Memory(), item.Options.MayBeLean(source.Engine))
}

// suggest returns the best host for a workload that no plan moves, or "" and why there is none. w has no owner if it is
// yet to be started.
func suggest(w api.Workload, s State) (host, whyNot string) {
	d := newDecision(api.Plan{}, s)
	d.liftLimits()
	q := d.question(api.PlanResult{}, &w)
	if w.Owner == "" {
		q.Memory, q.Store, q.Lean = 0, 0, 0
	}
	if host = d.fleet.Choose(q).Now; host == "" {
		whyNot, _ = d.fleet.WhyNot(q)
	}
	return host, whyNot
}

// liftLimits lets placement choose hosts whose links are busy.
func (d *decision) liftLimits() {
	for host := range d.in {
		d.fleet.Host(host).Full = false
	}
}
