package maintenances

import (
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// Down is a workload that has gone down with its host, and does not run steadily yet.
type Down struct {
	Why    reason.Reason // how it is, and what shows more
	Failed bool          // it has failed, and nothing starts it again
}

// Staying counts the members of groups that may go down with their hosts. It has only groups that limit their moves.
type Staying struct {
	On        map[string]map[string]int // by host and group
	Limit     map[string]int            // by group
	Elsewhere map[string]int            // by group: on hosts that other maintenances are at work on
}

// exceeded returns a group that would be beyond its limit if a host joined a wave, or "". The members of one host cannot
// be parted, so they may exceed it if no others are down.
func (s Staying) exceeded(wave []string, host string) string {
	for _, group := range slices.Sorted(maps.Keys(s.On[host])) {
		down := s.Elsewhere[group]
		for _, other := range wave {
			down += s.On[other][group]
		}
		if down > 0 && down+s.On[host][group] > s.Limit[group] {
			return group
		}
	}
	return ""
}

// followBack ends the turn of hosts that are back. Their workloads return only when those that have stayed run again.
func (d *decider) followBack() {
	awaits := false
	for _, i := range d.at(api.StepBack) {
		switch h, down := d.m.Hosts[i], d.Down[d.m.Hosts[i].Name]; {
		case len(down) > 0:
			d.awaitStart(i, down)
			awaits = true
		case len(h.Moved) == 0:
			d.move(i, api.StepDone)
		}
	}
	if d.Step == nil && !awaits {
		d.beginReturn()
	}
}

// awaitStart says which workload a host waits for. It fails the host if one has failed, or if they take too long.
func (d *decider) awaitStart(i int, down []Down) {
	h, failed := d.m.Hosts[i], slices.IndexFunc(down, func(w Down) bool { return w.Failed })
	why, due := down[max(failed, 0)].Why, h.Since.Add(d.m.Spec.Timeout)
	if failed < 0 && !d.Now.After(due) {
		d.wait(reason.Reason{Code: reason.WaitsForRestart, Text: h.Name + " is back, and " + why.Text, Command: why.Command, Since: h.Since, Until: due})
		return
	}
	back := "is back"
	if failed < 0 {
		back = "has been back for " + d.m.Spec.Timeout.String()
	}
	d.leave(i, api.StepFailed, reason.New(reason.StartFailed, "%s %s, but %s", h.Name, back, why.Text).
		WithCommand("%s; when it runs: drover maintenance resume %s; with --skip it goes on without it", why.Command, d.m.Spec.Name))
}

// comeBack takes a healthy host to its next step.
func (d *decider) comeBack(i int) {
	h, now := &d.m.Hosts[i], d.Hosts[d.m.Hosts[i].Name]
	returns := d.m.Spec.Return && !(now.Cordoned && now.CordonFor == record.ForNothing)
	if !returns {
		h.Moved = nil
	}
	if returns || len(d.Down[h.Name]) > 0 && d.m.State != api.PlanCancelled {
		d.move(i, api.StepBack)
	} else {
		d.move(i, api.StepDone)
	}
}
