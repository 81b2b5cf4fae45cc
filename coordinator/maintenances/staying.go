package maintenances

import (
	"cmp"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// noteDown adds to f the workloads that the last drain left in place and that do not run steadily although their host
// is back.
func (ms *Maintenances) noteDown(m api.Maintenance, f Facts) {
	back := map[string]bool{}
	for _, h := range m.Hosts {
		if h.Step == api.StepChecking || h.Step == api.StepBack {
			back[h.Name] = true
		}
	}
	for _, item := range f.Plan.Items {
		if len(back) == 0 || item.State == "moved" || hadEnded(item) {
			continue
		}
		w, err := ms.node.Workload(item.Workload)
		host, member := f.Hosts[w.Owner]
		if err != nil || !member || !back[w.Owner] || !w.Stays() {
			continue
		}
		if down, is := downOf(ms.status.WorkloadNow(w, f.Now), host.Heard.Sub(w.Since)); is {
			f.Down[w.Owner] = append(f.Down[w.Owner], down)
		}
	}
}

// hadEnded reports whether a drain has found a workload without a tree.
func hadEnded(item api.PlanResult) bool {
	return reason.Find(item.Reasons, reason.WorkloadExited).Code != "" || reason.Find(item.Reasons, reason.WorkloadLost).Code != ""
}

// downOf reports whether a workload is still down after its host came back, and why. lasted is how long the host has
// been reporting the workload's current state.
func downOf(w api.Workload, lasted time.Duration) (_ Down, is bool) {
	down := func(failed bool, command, format string, args ...any) (Down, bool) {
		return Down{Failed: failed, Why: reason.New(reason.WaitsForRestart, format, args...).WithCommand("%s", command)}, true
	}
	show, output := "drover show "+w.Name+" says why", workload.WhereCauseIs(w.Spec, w.Status.End, w.Owner)
	switch st := w.Status; {
	case st.State == workload.Exited && st.End.Restarts():
		return down(false, output, "%s %s, and is being started again", w.Name, st.End)
	case st.State == workload.Exited && st.End.Failed():
		return down(true, output+", and drover start "+w.Name+" tries again", "%s %s", w.Name, st.End)
	case st.State == workload.Exited: // it has finished, or somebody has stopped it
	case st.State == workload.Lost, st.State == workload.Starting, st.State == workload.Silent, st.State == workload.Fenced:
		return down(false, show, "%s has not started again (%s)", w.Name, cmp.Or(node.Short(st.Trouble), string(st.State)))
	case lasted < steadyFor:
		return down(false, output, "%s has only just started", w.Name)
	}
	return Down{}, false
}

// stayingOf counts the members of groups that may go down with the hosts of m, or with those of other maintenances.
func stayingOf(s *record.State, m api.Maintenance) Staying {
	all := Staying{On: map[string]map[string]int{}, Limit: map[string]int{}, Elsewhere: map[string]int{}}
	for group, rules := range s.Groups {
		if rules.Moving > 0 {
			all.Limit[group] = rules.Moving
		}
	}
	if len(all.Limit) == 0 {
		return all
	}
	count := func(host string, into map[string]int) map[string]int {
		for _, name := range s.Owned(host) {
			if w := s.Workloads[name]; w.Stays() && all.Limit[w.Group] > 0 && (w.Active() || w.Life == record.Lost) {
				into[w.Group]++
			}
		}
		return into
	}
	for _, h := range m.Hosts {
		if h.Step == api.StepWaiting {
			all.On[h.Name] = count(h.Name, map[string]int{})
		}
	}
	for _, other := range s.Maintenances {
		for i := 0; other.Ended.IsZero() && other.Spec.Name != m.Spec.Name && i < len(other.Hosts); i++ {
			if h := other.Hosts[i]; h.Step == api.StepDraining || h.Step.Out() || h.Step == api.StepBack {
				count(h.Name, all.Elsewhere)
			}
		}
	}
	return all
}
