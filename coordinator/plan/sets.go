package plan

import (
	"maps"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/workload"
)

// set returns where the other living members of a workload's consistent set are: the hosts to which they have gone or
// are going, and those members that are still beside it.
func (d *decision) set(w *api.Workload) (hosts []string, beside []*api.Workload) {
	if w.Protection == nil {
		return nil, nil
	}
	for _, name := range w.Protection.With {
		mate := d.workload(name)
		host, moves := d.bound[name]
		if !moves {
			host = mate.Owner
		}
		switch {
		case mate.Name == "" || gone(mate).Code != "":
		case host == w.Owner:
			beside = append(beside, mate)
		case !d.drained[host]:
			hosts = append(hosts, host)
		}
	}
	return hosts, beside
}

// choose asks for a workload's target. The first member of a consistent set to leave goes where all of them fit, if
// there is such a host; the others follow it by their rank.
func (d *decision) choose(q placement.Question, item api.PlanResult, w *api.Workload) placement.Choice {
	if hosts, beside := d.set(w); len(hosts) == 0 && len(beside) > 0 {
		all, memory := q, w.Status.Memory()
		all.Exclude = map[string]string{}
		maps.Copy(all.Exclude, q.Exclude)
		for _, mate := range beside {
			maps.Copy(all.Exclude, d.refused[mate.Name])
			memory = workload.Memory{Distinct: memory.Distinct + mate.Status.RSS, Apart: memory.Apart + mate.Status.Apart}
		}
		all = all.Needing(memory, item.Options.MayBeLean(d.fleet.Host(w.Owner).Facts.Engine))
		if c := d.fleet.Choose(all); c != (placement.Choice{}) {
			return c
		}
	}
	return d.fleet.Choose(q)
}
