package maintenances

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

const (
	// settleWithin is how long after its drain a host may still be in use.
	settleWithin = time.Minute
	// keepOpen is how many hosts a cordon ahead leaves open: one for a workload, and one for its restore points.
	keepOpen = 2
)

// choose returns the waiting hosts that can go down together now, and why the first of the others cannot.
func (d *decider) choose(q Quorum) (wave []int, why reason.Reason) {
	for i := 0; i < len(d.m.Hosts) && len(wave) < d.m.Spec.AtOnce; i++ {
		if d.m.Hosts[i].Step != api.StepWaiting {
			continue
		}
		name := d.m.Hosts[i].Name
		if d.Hosts[name].Boot == "" {
			why = cmp.Or(why, reason.New(reason.WaitsForHost, "%s is next, once its worker is heard of steadily", name))
		} else if costs := q.Without(append(d.names(wave), name)...); costs != "" {
			why = cmp.Or(why, forMajority(costs))
		} else if group := d.Staying.exceeded(d.names(wave), name); group != "" {
			why = cmp.Or(why, reason.New(reason.WaitsForGroup, "%s is next, once fewer members of group %s are down with their hosts", name, group))
		} else {
			wave = append(wave, i)
		}
	}
	return wave, why
}

func forMajority(costs string) reason.Reason {
	return reason.New(reason.WaitsForMajority, "%s", costs).WithCommand("drover status says which coordinators answer")
}

// Forecast returns a new maintenance with the wave that each host has if all hosts and coordinators are up in time. It
// expects other maintenances to be out of the way.
func Forecast(m api.Maintenance, q Quorum, s Staying) api.Maintenance {
	s.Elsewhere = nil
	d := newDecider(m, Facts{Hosts: map[string]Host{}, Staying: s})
	for _, h := range m.Hosts {
		d.Hosts[h.Name] = Host{Boot: "up"}
	}
	m.Hosts = slices.Clone(m.Hosts)
	for n := 1; ; n++ {
		wave, _ := d.choose(q.AllUp())
		if len(wave) == 0 {
			return m
		}
		for _, i := range wave {
			m.Hosts[i].Wave, d.m.Hosts[i].Step = n, api.StepDone
		}
	}
}

func (d *decider) beginWave() {
	if !d.mayBegin(d.closing) {
		return
	}
	wave, why := d.choose(d.Quorum)
	if len(wave) == 0 {
		d.wait(why)
		return
	}
	last := slices.MaxFunc(d.m.Hosts, func(a, b api.MaintainedHost) int { return a.Wave - b.Wave }).Wave
	for _, i := range wave {
		d.m.Hosts[i].Wave = last + 1
		d.move(i, api.StepDraining)
		d.cordon(i, record.ForDrain)
	}
	spec := drainOf(d.m.Spec, d.names(wave))
	spec.Name, d.Begin = d.newName("drain"), &spec
}

// cordonAhead cordons the next wave while this one runs its command, and lifts cordons that are no longer needed.
// During a drain the next wave stays open, as a last resort for workloads that fit nowhere else.
func (d *decider) cordonAhead() {
	var ahead []int
	if d.m.State == api.PlanRunning && !d.closing && len(d.at(api.StepDraining)) == 0 {
		if !d.anyOut() && (d.Step != nil || len(d.at(api.StepReturning)) > 0) {
			return // between two waves
		}
		if ahead, _ = d.choose(d.Quorum.AllUp()); !d.anyOut() || d.openBesides(d.names(ahead)) < keepOpen {
			ahead = nil
		}
	}
	for i, h := range d.m.Hosts {
		idle := h.Step == api.StepWaiting || h.Step == api.StepSkipped ||
			h.Step == api.StepFailed && d.m.State == api.PlanCancelled
		switch next := slices.Contains(ahead, i); {
		case next && !d.Hosts[h.Name].Cordoned:
			d.cordon(i, record.ForDrain)
		case !next && idle && d.Hosts[h.Name].CordonFor == record.ForDrain:
			d.cordon(i, record.ForNothing)
		}
	}
}

func (d *decider) openBesides(names []string) (n int) {
	for name, h := range d.Hosts {
		if !h.Cordoned && h.Boot != "" && !slices.Contains(names, name) {
			n++
		}
	}
	return n
}

// planGoesOn says whether the wave's plan still moves anything, and cancels it if it is to stop.
func (d *decider) planGoesOn(stop bool) bool {
	if d.Plan.State == "" || !plans.Active(d.Plan) {
		return false
	}
	d.CancelPlan = stop && !record.PlanEnded(d.Plan.State)
	moved := 0
	for _, item := range d.Plan.Items {
		if item.State == "moved" {
			moved++
		}
	}
	progress := ""
	if len(d.Plan.Items) > 0 {
		progress = fmt.Sprintf(": %d of %d moved", moved, len(d.Plan.Items))
	}
	d.wait(reason.New(reason.WaitsForPlan, "plan %s is %s%s", d.m.Plan, d.Plan.State, progress).
		WithCommand("drover show plan/%s", d.m.Plan))
	return true
}

// planTrouble says why the wave's plan did not move everything.
func (d *decider) planTrouble() string {
	held := ""
	if slices.ContainsFunc(d.Plan.Items, plans.HeldByParty) {
		held = "; those that may need or serve it stay too, unless a maintenance has --split"
	}
	for _, item := range d.Plan.Items {
		dead := reason.Find(item.Reasons, reason.WorkloadExited).Code != ""
		if d.Plan.State == api.PlanFailed && item.State != "moved" && !dead && !plans.Innocent(item) {
			return fmt.Sprintf("%s did not move: %s (plan %s)%s", item.Workload, item.Reason, d.m.Plan, held)
		}
	}
	return fmt.Sprintf("plan %s is %s", d.m.Plan, cmp.Or(d.Plan.State, "gone"))
}

func (d *decider) followDrain() {
	stop := d.closing && !d.Midway || record.PlanEnded(d.m.State)
	if d.planGoesOn(stop) {
		return
	}
	wave := d.at(api.StepDraining)
	if d.m.Spec.Return {
		d.noteMoved(wave)
	}
	busy := slices.DeleteFunc(slices.Clone(wave), func(i int) bool { return d.notDrained(i) == "" })
	switch {
	case stop:
		for _, i := range wave {
			d.reset(i)
		}
	case d.Plan.State != api.PlanDone:
		if len(busy) == 0 {
			busy = wave
		}
		for _, i := range busy { // the others wait again
			d.fail(i, reason.DrainFailed, "%s was not drained: %s", d.m.Hosts[i].Name, d.planTrouble())
		}
	case !d.mayBegin(false):
	case len(busy) > 0:
		d.awaitSettling(busy[0])
	default:
		d.order(wave)
	}
}

// notDrained says why a host cannot be given its order; "" if it can.
func (d *decider) notDrained(i int) string {
	h := d.Hosts[d.m.Hosts[i].Name]
	if h.InUse == "" && h.Boot == "" {
		return "its worker is not heard of steadily"
	}
	return cmp.Or(h.InUse, h.Traffic.Text)
}

func (d *decider) awaitSettling(i int) {
	name := d.m.Hosts[i].Name
	if d.Hosts[name].InUse != "" && d.Now.Sub(d.Plan.Ended) > settleWithin {
		d.fail(i, reason.DrainFailed, "%s was drained, but %s", name, d.notDrained(i))
		return
	}
	if h := d.Hosts[name]; h.InUse == "" && h.Traffic.Code != "" {
		d.wait(h.Traffic)
		return
	}
	d.wait(reason.New(reason.WaitsForHost, "%s was drained, but %s", name, d.notDrained(i)))
}

func (d *decider) beginReturn() {
	if !d.mayBegin(d.closed) {
		return
	}
	spec := api.PlanSpec{Name: d.newName("return"), ByLinks: true, Parallel: d.m.Spec.MaxParallel, Split: d.m.Spec.Split}
	for _, i := range d.at(api.StepBack) {
		h, to := d.m.Hosts[i], api.StepDone
		for _, name := range h.Moved {
			if owner := d.Owners[name]; owner != "" && owner != h.Name {
				spec.Migrations = append(spec.Migrations, api.PlanItem{Workload: name, To: h.Name, Options: d.m.Spec.Options})
				to, d.Begin = api.StepReturning, &spec
			}
		}
		d.move(i, to)
	}
}

// noteMoved notes the workloads that the wave's drain moved off each host. A workload returns only to the first host
// that it left.
func (d *decider) noteMoved(wave []int) {
	known := map[string]bool{}
	for _, h := range d.m.Hosts {
		for _, name := range h.Moved {
			known[name] = true
		}
	}
	for _, i := range wave {
		h := &d.m.Hosts[i]
		for _, item := range d.Plan.Items {
			if item.State == "moved" && item.From == h.Name && !known[item.Workload] {
				h.Moved = append(slices.Clip(h.Moved), item.Workload)
			}
		}
	}
}

func (d *decider) followReturn() {
	stop := d.closed && !d.Midway || record.PlanEnded(d.m.State)
	if d.planGoesOn(stop) {
		return
	}
	for _, i := range d.at(api.StepReturning) {
		switch h := d.m.Hosts[i]; {
		case d.Plan.State == api.PlanDone:
			d.move(i, api.StepDone)
		case stop:
			d.move(i, api.StepBack)
		default:
			d.fail(i, reason.ReturnFailed, "%s is back, but not all services are: %s", h.Name, d.planTrouble())
		}
	}
}
