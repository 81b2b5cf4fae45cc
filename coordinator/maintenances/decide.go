package maintenances

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/schedule"
	workerapi "drover/worker/api"
)

// Facts is the input of next besides the maintenance.
type Facts struct {
	Now     time.Time
	Hosts   map[string]Host // all of the cluster
	Plan    api.Plan        // the maintenance's latest plan; zero if none
	Midway  bool            // see plans.midway; only needed with a window
	Quorum  Quorum
	Owners  map[string]string // of the living workloads that are to return
	Answers map[string]Answer // by host
	Staying Staying
	Down    map[string][]Down // by host; only needed for those that are back
}

// Host is what is known of a host.
type Host struct {
	Cordoned  bool
	CordonFor record.CordonFor
	Boot      string        // "" unless its worker reports and has been the same for a while
	Heard     time.Time     // its last heartbeat
	Unfit     string        // why it cannot move trees
	InUse     string        // why it must not go down; only needed once its drain is done
	Unmanaged string        // the services that go down with it; likewise
	Traffic   reason.Reason // what passes through it for workloads that are elsewhere; likewise
}

// Answer is the result of the last attempt to send a host its order.
type Answer struct {
	workerapi.CommandState
	Order string // its ID
	Error string
}

// Decision is the output of next.
type Decision struct {
	Step       *record.MaintenanceStep // nil if the record stays as it is
	Begin      *api.PlanSpec           // to be recorded with Step
	CancelPlan bool
	Orders     map[string]workerapi.CommandOrder // by host; only those that the record has already
	Waits      []reason.Reason
}

// decider holds one decision while it is made. m has the changes so far.
type decider struct {
	Decision
	Facts
	m api.Maintenance
	// closed says that the window is closed. closing says that it is closed, or too short for another command.
	closed, closing bool
	opens           time.Time
}

func newDecider(m api.Maintenance, f Facts) *decider {
	m.Hosts = slices.Clone(m.Hosts)
	return &decider{Facts: f, m: m, Decision: Decision{Orders: map[string]workerapi.CommandOrder{}}}
}

// next decides the next step of an unfinished maintenance.
func next(m api.Maintenance, f Facts) Decision {
	d := newDecider(m, f)
	d.readWindow()
	for i, h := range m.Hosts {
		switch _, member := f.Hosts[h.Name]; {
		case !member && h.Step != api.StepDone && h.Step != api.StepSkipped && h.Step != api.StepFailed:
			d.leave(i, api.StepSkipped, reason.New(reason.HostSkipped, "%s was removed from the cluster", h.Name))
		case h.Step.Out():
			d.followCommand(i)
		}
	}
	switch {
	case len(d.at(api.StepDraining)) > 0:
		d.followDrain()
	case len(d.at(api.StepReturning)) > 0:
		d.followReturn()
	case d.Step != nil || d.anyOut(): // what follows is decided by facts that know of this step
	case len(d.at(api.StepBack)) > 0 && !record.PlanEnded(d.m.State):
		d.followBack()
	case len(d.at(api.StepWaiting)) > 0 && !record.PlanEnded(d.m.State):
		d.beginWave()
	default:
		d.end()
	}
	d.cordonAhead()
	return d.Decision
}

// readWindow works out whether the window is open, and stays so for as long as the slowest host has taken.
func (d *decider) readWindow() {
	if d.m.Spec.Window == "" {
		return
	}
	w, err := schedule.ParseWindow(d.m.Spec.Window)
	if err != nil { // this leader does not know the zone
		d.closed, d.closing = true, true
		d.wait(reason.New(reason.WaitsToStart, "%v", err))
		return
	}
	var slowest time.Duration
	for _, h := range d.m.Hosts {
		slowest = max(slowest, h.Took)
	}
	opens, closes := w.Next(d.Now)
	d.opens, d.closed = opens, opens.After(d.Now)
	if d.closing = d.closed; !d.closed {
		d.opens, _ = w.Next(closes)
		// Half of each window is always used: one slow host must not hold the rest up for good.
		d.closing = d.opens.After(closes) && closes.Sub(d.Now) < min(slowest, closes.Sub(opens)/2)
	}
}

// mayBegin reports whether new work may start, and otherwise notes why. late is d.closed or d.closing.
func (d *decider) mayBegin(late bool) bool {
	switch {
	case d.m.State == api.PlanPaused:
		d.wait(reason.New(reason.PlanPaused, "it is paused").WithCommand("drover maintenance resume %s", d.m.Spec.Name))
	case late:
		why := reason.New(reason.WaitsToStart, "it goes on when its window opens: %s", d.m.Spec.Window)
		why.Until = d.opens
		d.wait(why)
	}
	return d.m.State == api.PlanRunning && !late
}

func (d *decider) end() {
	if !record.PlanEnded(d.m.State) {
		d.setState(api.PlanDone)
	}
	d.step().Ended = true
}

// step returns the change of the record, and begins one if there is none yet.
func (d *decider) step() *record.MaintenanceStep {
	if d.Step == nil {
		d.Step = &record.MaintenanceStep{
			Name: d.m.Spec.Name, Version: d.m.Version, State: d.m.State,
			Hosts: map[int]api.MaintainedHost{}, Cordons: map[string]record.CordonFor{},
		}
	}
	return d.Step
}

func (d *decider) setState(to api.PlanState) { d.step().State, d.m.State = to, to }

// move takes a host to a step, and records it with all that was changed in it.
func (d *decider) move(i int, to api.HostStep) {
	d.m.Hosts[i].Step, d.m.Hosts[i].Since = to, d.Now
	if to == api.StepDone {
		d.m.Hosts[i].Moved = nil
	}
	d.step().Hosts[i] = d.m.Hosts[i]
}

// reset has a host wait for its turn again.
func (d *decider) reset(i int) {
	d.m.Hosts[i] = api.MaintainedHost{Name: d.m.Hosts[i].Name, Moved: d.m.Hosts[i].Moved, Ran: d.m.Hosts[i].Ran}
	d.move(i, api.StepWaiting)
}

// leave takes a host out of its wave. A failure stops the maintenance.
func (d *decider) leave(i int, to api.HostStep, why reason.Reason) {
	if why.Since.IsZero() {
		why.Since = d.Now
	}
	d.m.Hosts[i].Why = why
	d.move(i, to)
	if to == api.StepFailed && d.m.State != api.PlanCancelled {
		d.setState(api.PlanFailed)
	}
}

// fail stops the maintenance for a cause that can be fixed, after which the host can continue.
func (d *decider) fail(i int, code, format string, args ...any) {
	d.leave(i, api.StepFailed, reason.New(code, format, args...).
		WithCommand("mend that, then: drover maintenance resume %s; with --skip it goes on without the host", d.m.Spec.Name))
}

func (d *decider) cordon(i int, what record.CordonFor) { d.step().Cordons[d.m.Hosts[i].Name] = what }

func (d *decider) wait(why reason.Reason) { d.Waits = append(d.Waits, why) }

// at returns the indexes of the hosts that are at a step.
func (d *decider) at(step api.HostStep) (found []int) {
	for i := range d.m.Hosts {
		if d.m.Hosts[i].Step == step {
			found = append(found, i)
		}
	}
	return found
}

func (d *decider) anyOut() bool {
	return slices.ContainsFunc(d.m.Hosts, func(h api.MaintainedHost) bool { return h.Step.Out() })
}

func (d *decider) names(indexes []int) (names []string) {
	for _, i := range indexes {
		names = append(names, d.m.Hosts[i].Name)
	}
	return names
}

var innerPlan = regexp.MustCompile(`^(.+)-(?:drain|return)-\d+$`)

// OwnerOf returns the name of the maintenance that would give one of its plans this name, or "".
func OwnerOf(plan string) string {
	if parts := innerPlan.FindStringSubmatch(plan); parts != nil {
		return parts[1]
	}
	return ""
}

// newName returns a name for a plan or an order that no other step gives.
func (d *decider) newName(what string) string {
	return fmt.Sprintf("%s-%s-%d", d.m.Spec.Name, what, d.m.Version)
}
