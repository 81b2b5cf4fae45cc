package plan

import (
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/model/workload"
)

// otherMembers returns the other members of a workload's set.
func (d *decision) otherMembers(w *api.Workload) []string {
	return slices.DeleteFunc(slices.Clone(d.sets[w.Labels[api.SetLabel]]), func(name string) bool { return name == w.Name })
}

// leader returns the host to which another workload is about to take w along, or "". found are those that the doctor
// has tied to it.
func (d *decision) leader(w *api.Workload, found []string) string {
	for _, name := range append(d.otherMembers(w), found...) {
		if host, moves := d.bound[name]; moves && d.workload(name).Owner == w.Owner {
			return host
		}
	}
	return ""
}

// set returns where the other living members of a workload's set, or of its consistent set, are: the hosts to which they
// have gone or are going, and those members that are still beside it.
func (d *decision) set(w *api.Workload) (hosts []string, beside []*api.Workload) {
	names := d.otherMembers(w)
	if w.Protection != nil {
		names = append(names, w.Protection.With...)
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		member := d.workload(name)
		host, moves := d.bound[name]
		if !moves {
			host = member.Owner
		}
		switch {
		case member.Name == "" || gone(member).Code != "":
		case host == w.Owner:
			beside = append(beside, member)
		case !d.drained[host]:
			hosts = append(hosts, host)
		}
	}
	return hosts, beside
}

// choose asks for a workload's target. The first member of a set to leave goes where all of them fit, if
// there is such a host; the others follow it by their rank.
func (d *decision) choose(q placement.Question, item api.PlanResult, w *api.Workload) placement.Choice {
	if hosts, beside := d.set(w); len(hosts) == 0 && len(beside) > 0 {
		all, memory := q, w.Status.Memory()
		all.Exclude = map[string]string{}
		maps.Copy(all.Exclude, q.Exclude)
		for _, member := range beside {
			maps.Copy(all.Exclude, d.refused[member.Name])
			memory = workload.Memory{Distinct: memory.Distinct + member.Status.RSS, Apart: memory.Apart + member.Status.Apart}
		}
		all = all.Needing(memory, item.Options.MayBeLean(d.fleet.Host(w.Owner).Facts.Engine))
		if c := d.fleet.Choose(all); c != (placement.Choice{}) {
			return c
		}
	}
	return d.fleet.Choose(q)
}
