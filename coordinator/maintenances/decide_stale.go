package maintenances

import (
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// Restarts is the input of finish besides that of next.
type Restarts struct {
	// Found is what the hosts that are done have said. It is needed only if toLook is true.
	Found api.Staleness
	// Hindrance returns why a workload must not be restarted now. It has no code if it may.
	Hindrance func(workload string) reason.Reason
	// Outcome is the result of the restart under way, once there is one.
	Outcome *api.StaleWorkload
}

// toLook reports whether a maintenance that is done with its hosts has yet to look for stale workloads.
func toLook(m api.Maintenance) bool { return m.Stale == nil && !record.PlanEnded(m.State) }

// finish takes the place of a decision of next that ends a maintenance. It first records the stale workloads, and has them
// restarted one at a time if the spec says so. restart is the one whose restart the record has begun, or nil.
func finish(m api.Maintenance, f Facts, r Restarts, ending Decision) (_ Decision, restart *api.StaleWorkload) {
	d := newDecider(m, f)
	if toLook(m) {
		found := api.Staleness{Workloads: slices.Clone(r.Found.Workloads), Unknown: r.Found.Unknown}
		if !m.Spec.RestartStale || len(found.Workloads) == 0 {
			ending.Step.Stale = &found
			return ending, nil
		}
		for i := range found.Workloads {
			found.Workloads[i].Step = api.StaleWaiting
		}
		d.step().Stale = &found
		return d.Decision, nil
	}
	if m.Stale == nil {
		return ending, nil
	}
	all := m.Stale.Workloads
	if i := slices.IndexFunc(all, func(w api.StaleWorkload) bool { return w.Step == api.StaleRestarting }); i >= 0 {
		if r.Outcome == nil || r.Outcome.Name != all[i].Name {
			d.wait(reason.New(reason.WaitsForRestart, "%s is restarted, because it maps replaced files", all[i].Name))
			return d.Decision, &all[i]
		}
		if d.step().Restart = r.Outcome; r.Outcome.Step == api.StaleFailed && m.State != api.PlanCancelled {
			d.setState(api.PlanFailed)
		}
		return d.Decision, nil
	}
	waiting := slices.DeleteFunc(slices.Clone(all), func(w api.StaleWorkload) bool { return w.Step != api.StaleWaiting })
	if len(waiting) == 0 || record.PlanEnded(m.State) {
		return ending, nil
	}
	if d.readWindow(); !d.mayBegin(d.closed) {
		return d.Decision, nil
	}
	for _, w := range waiting {
		if r.Hindrance(w.Name).Code == "" {
			w.Step = api.StaleRestarting
			d.step().Restart = &w
			return d.Decision, nil
		}
	}
	d.wait(r.Hindrance(waiting[0].Name))
	return d.Decision, nil
}
