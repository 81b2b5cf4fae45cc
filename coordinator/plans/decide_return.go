package plans

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// Return builds a plan that moves drained workloads back to their hosts. It may have no migrations. stay lists the
// workloads that their group's rules keep in place, and those that may need or serve them.
func Return(req api.ReturnRequest, s State) (spec api.PlanSpec, stay []api.PlanResult) {
	hosts := slices.Compact(slices.Sorted(slices.Values(req.Hosts)))
	spec = api.PlanSpec{
		Name: nameFor("return", hosts), Deadline: req.Deadline, ByLinks: byLinks(req.MaxParallel, req.Options),
		Parallel: req.MaxParallel, PerSource: req.MaxParallel, PerTarget: req.MaxParallel, Split: req.Split,
	}
	d := newDecision(api.Plan{Spec: spec}, s)
	var away []*api.Workload
	homes := map[string]string{}
	for i := range s.Workloads {
		w := &s.Workloads[i]
		first := slices.IndexFunc(w.Drained, func(host string) bool { return slices.Contains(hosts, host) })
		if first >= 0 && w.Drained[first] != w.Owner && w.Status.State != workload.Exited && w.Status.State != workload.Lost {
			away, homes[w.Name] = append(away, w), w.Drained[first]
		}
	}
	slices.SortFunc(away, largestFirst)
	for progress := true; progress; { // one that returns may leave a host to another of its group
		before := len(away)
		away = slices.DeleteFunc(away, func(w *api.Workload) bool {
			item := api.PlanItem{Workload: w.Name, To: homes[w.Name], Options: req.Options}
			if d.fleet.Crowds(item.To, d.question(api.PlanResult{PlanItem: item}, w)) {
				return false
			}
			spec.Migrations, d.bound[w.Name] = append(spec.Migrations, item), item.To
			return true
		})
		progress = len(away) < before
	}
	for _, w := range away {
		why := reason.New(reason.GroupNotApart, "%s stays on %s: on %s it would be less apart from group %s",
			w.Name, w.Owner, homes[w.Name], w.Group).WithCommand("drover migrate %s --to %s moves it all the same", w.Name, homes[w.Name])
		stay = append(stay, notPlanned(api.PlanItem{Workload: w.Name, To: homes[w.Name]}, why))
		if spec.Split || s.Split {
			continue
		}
		beside := []*api.Workload{w}
		for _, item := range spec.Migrations {
			if other := d.workload(item.Workload); other.Owner == w.Owner && item.To == homes[w.Name] {
				beside = append(beside, other)
			}
		}
		tied := mayNeedEachOther(beside)
		spec.Migrations = slices.DeleteFunc(spec.Migrations, func(item api.PlanItem) bool {
			held := tied[w.Name] && tied[item.Workload]
			if held {
				stay = append(stay, notPlanned(item, staysBecauseOf(w.Name)))
			}
			return held
		})
	}
	return spec, stay
}

func notPlanned(item api.PlanItem, why reason.Reason) api.PlanResult {
	return api.PlanResult{PlanItem: item, State: skipped, Reason: why.Text, Reasons: []reason.Reason{why}}
}
