package render

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// Set is a set of workloads in full.
type Set api.Set

// WriteText implements View.
func (v Set) WriteText(w io.Writer) {
	total := v.total()
	Fact(w, "set", v.Name)
	Fact(w, "host", total.Owner)
	Fact(w, "state", StateOf(total))
	protected := slices.DeleteFunc(slices.Clone(v.Members), func(m api.Workload) bool { return m.Protection == nil })
	Fact(w, "protected", fmt.Sprintf("%d of %s", len(protected), Plural(len(v.Members), "member")))
	var order, addresses, volumes []string
	for _, m := range api.Set(v).InOrder() {
		order = append(order, m.Name)
		if m.Spec.Address != "" {
			addresses = append(addresses, m.Spec.Address)
		}
		volumes = append(volumes, m.Spec.Carried()...)
	}
	Fact(w, "order", strings.Join(order, ", "))
	Fact(w, "addresses", OrDash(strings.Join(addresses, ", ")))
	known := cmp.Or(strings.Join(slices.Compact(slices.Sorted(slices.Values(volumes))), ", "), "none recorded")
	if slices.ContainsFunc(v.Members, func(m api.Workload) bool { return m.Spec.FindVolumes }) {
		known += "; drover doctor " + v.Members[0].Name + " --to anywhere also lists those that it detects"
	}
	Fact(w, "volumes", known)
	for _, m := range v.Members {
		Because(w, m.Reasons)
	}
	fmt.Fprintln(w)
	Workloads(v.Members).WriteText(w)
}

// total returns the set as if it were one workload. It has a restore point only if every member has.
func (v Set) total() api.Workload {
	first := v.Members[0]
	sum := api.Workload{Name: "set/" + v.Name, Newest: first.Newest, Status: workload.Status{State: first.Status.State}}
	var hosts []string
	for _, m := range v.Members {
		hosts, sum.Spec.Address = append(hosts, m.Owner), cmp.Or(sum.Spec.Address, m.Spec.Address)
		sum.Restarts += m.Restarts
		sum.Status.Processes += m.Status.Processes
		sum.Status.Threads += m.Status.Threads
		sum.Status.RSS += m.Status.RSS
		if m.Status.State != first.Status.State {
			sum.Status.State = "mixed"
		}
		if m.Newest == nil || sum.Newest != nil && m.Newest.Time.Before(sum.Newest.Time) {
			sum.Newest = m.Newest
		}
	}
	sum.Owner = strings.Join(slices.Compact(slices.Sorted(slices.Values(hosts))), ",")
	return sum
}

// bySet returns the rows of a list. Each set has one in the place of its first member, and its members follow, indented.
func (v Workloads) bySet() (rows Workloads) {
	sets := map[string][]api.Workload{}
	for _, w := range v {
		if name := w.SetName(); name != "" {
			sets[name] = append(sets[name], w)
		}
	}
	for _, w := range v {
		name := w.SetName()
		switch members := sets[name]; {
		case len(members) < 2:
			rows = append(rows, w)
		case members[0].Name == w.Name:
			rows = append(rows, Set{Name: name, Members: members}.total())
			for _, m := range members {
				m.Name, m.Labels = "  "+m.Name, m.Labels.With(nil, api.SetLabel, api.ProjectLabel)
				rows = append(rows, m)
			}
		}
	}
	return rows
}

// bySet returns the rows of a list, in which the migrations that share a verdict are one.
func (v Migrations) bySet() (rows Migrations) {
	left := map[migration.ID]api.Migration{}
	for _, m := range v {
		left[m.ID] = m
	}
	for _, row := range v {
		var names []string
		pause, options := row.Blackout, row.Options
		for _, id := range append([]migration.ID{row.ID}, row.With...) {
			m, listed := left[id]
			if !listed || m.Verdict != row.Verdict {
				continue
			}
			delete(left, id)
			names, pause = append(names, m.Workload), max(pause, m.Blackout)
			if m.Options.IsLiveBesideCold() {
				options = m.Options
			}
			// The row is that of a member that has not ended, or else of the one whose failure the others quote.
			if row.Phase.Final() && (!m.Phase.Final() || len(m.Reason) < len(row.Reason)) {
				row = m
			}
		}
		if slices.Sort(names); len(names) > 0 {
			row.Workload, row.Blackout, row.Options = some(names, 4), pause, options
			rows = append(rows, row)
		}
	}
	return rows
}
