package plans

import (
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// otherMembers returns the other members of a workload's set.
func (x *index) otherMembers(w *api.Workload) []string {
	return slices.DeleteFunc(slices.Clone(x.sets[w.SetName()]), func(name string) bool { return name == w.Name })
}

// Mates returns the workloads that a move of the named one would take along, as far as is known: the members of its set on
// its host, and those that the doctor has tied to it.
func (s State) Mates(name string) []string {
	x := s.Indexed().index
	w := x.workload(name)
	return slices.DeleteFunc(append(x.otherMembers(w), s.Seen[name].Set...), func(other string) bool {
		return other == name || x.workload(other).Owner != w.Owner
	})
}

// findHeads gives each set that is yet to leave a head: its first item, or rather the first that must not stay. Only
// heads are checked and started, and only they have the doctor's reasons.
func (d *decision) findHeads() {
	var inSets []int
	open := map[string]int{}
	for i := range d.plan.Items {
		w := d.workloadAt(i)
		if r, ok := d.routeOf(i); ok && w.Owner == r.from && (len(d.s.Seen[w.Name].Set) > 1 || len(d.otherMembers(w)) > 0) {
			inSets = append(inSets, i)
			open[w.Name] = i
		}
	}
	for _, mayStay := range []bool{false, true} {
		for _, head := range inSets {
			w := d.workloadAt(head)
			if _, isOpen := open[w.Name]; !isOpen || d.mayStay(w) != mayStay {
				continue
			}
			delete(open, w.Name)
			for _, name := range d.s.Mates(w.Name) {
				if i, isOpen := open[name]; isOpen {
					delete(open, name)
					d.headOf[i] = head
					d.followers[head] = append(d.followers[head], i)
				}
			}
		}
	}
}

// setAt returns the workload of an item, and those of its followers.
func (d *decision) setAt(i int) []*api.Workload {
	all := []*api.Workload{d.workloadAt(i)}
	for _, follower := range d.followers[i] {
		all = append(all, d.workloadAt(follower))
	}
	return all
}

// givenUp reports whether a head does not move, as things stand.
func (d *decision) givenUp(head int) bool {
	item := d.plan.Items[head]
	return item.State == skipped || item.State == movedBack || d.failedForGood(item)
}

// staysWith says why a follower does not move. It does not repeat its head's reason.
func (d *decision) staysWith(i, head int) reason.Reason {
	why := reason.New(reason.StaysWithOthers, "it stays with %s, of its set", d.plan.Items[head].Workload)
	if reason.Find(d.plan.Items[head].Reasons, reason.WorkloadStays).Code != "" {
		why = d.orStays(i, why)
		why.Command = ""
	}
	return why
}

// awaitSet makes the plan wait for the move that takes a workload along, and returns the reason.
func (d *decision) awaitSet() reason.Reason {
	d.awaited[anyMove] = true
	return reason.New(reason.WaitsForSet, "it moves with another service of its set")
}

// leader returns the host to which another workload is about to take w along, or "".
func (d *decision) leader(w *api.Workload) string {
	for _, name := range d.s.Mates(w.Name) {
		if host, moves := d.bound[name]; moves {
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
