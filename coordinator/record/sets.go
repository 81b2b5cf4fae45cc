package record

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

// Set is the workloads that move, are protected and are recovered together. A lone workload is a set of one without a name.
//
// A set is stored with its members: each has the set's name as its api.SetLabel, its place in the order as Rank, and its
// addresses, volumes and share of the protection. So labelling a workload is how it joins or leaves a set.
type Set struct {
	Name    string
	Members []Workload // by name, wherever they are
}

// SetName returns the name of a workload's set, or "" if it is alone.
func (w Workload) SetName() string { return w.Labels[api.SetLabel] }

// Project returns the name of its compose project if that was adopted as a whole, or "".
func (w Workload) Project() string { return w.Labels[api.ProjectLabel] }

// HasHostAddress reports whether the workload has an address that was a host's own.
func (w Workload) HasHostAddress() bool {
	return w.Labels[api.HostAddressLabel] != "" && w.Spec.Kind == workload.Adopt && w.Spec.Address != "" && w.Spec.Network == ""
}

// InSetWith reports whether two workloads are members of one named set.
func (w Workload) InSetWith(other Workload) bool {
	return w.SetName() != "" && w.SetName() == other.SetName()
}

// Set returns the set of a workload.
func (s *State) Set(w Workload) Set {
	if w.SetName() == "" {
		return Set{Members: []Workload{w}}
	}
	return s.SetNamed(w.SetName())
}

// SetNamed returns the set with that name. It has no members if there is none.
func (s *State) SetNamed(name string) Set {
	set := Set{Name: name}
	for _, member := range s.index.sets[name] {
		set.Members = append(set.Members, s.Workloads[member])
	}
	return set
}

// Sets returns the named sets, by name.
func (s *State) Sets() (all []Set) {
	for _, name := range slices.Sorted(maps.Keys(s.index.sets)) {
		all = append(all, s.SetNamed(name))
	}
	return all
}

// SetOf returns the other members of w's set.
func (s *State) SetOf(w Workload) []Workload {
	return slices.DeleteFunc(s.Set(w).Members, func(m Workload) bool { return m.Name == w.Name })
}

// Living returns the members that have not ended.
func (set Set) Living() []Workload {
	return slices.DeleteFunc(slices.Clone(set.Members), Workload.Ended)
}

// setName returns the set label of the first member that has one, or else an unused name derived from the first
// member's name.
func (s *State) setName(members []Admit) string {
	for _, a := range members {
		if set := s.Workloads[a.Workload].SetName(); set != "" {
			return set
		}
	}
	first := members[0].Workload
	first = strings.TrimRight(first[:min(len(first), 48)], "-")
	name := first
	for n := 2; len(s.index.sets[name]) > 0; n++ {
		name = first + "-" + strconv.Itoa(n)
	}
	return name
}

// Joining returns the label change that merges into one set: the named workload, the workloads in others that are alive
// on the same host, and all members of their current sets. The change lists no workload if none is needed.
func (s *State) Joining(name string, others []string) (l Label) {
	first, known := s.Workloads[name]
	members := []Admit{{Workload: name}}
	for _, other := range others {
		if w, ok := s.Workloads[other]; ok && known && w.Owner == first.Owner && !w.Ended() {
			members = append(members, Admit{Workload: other})
		}
	}
	if len(members) == 1 {
		return l
	}
	l.Set = labels.Set{api.SetLabel: s.setName(members)}
	for _, m := range members {
		if w := s.Workloads[m.Workload]; w.SetName() != l.Set[api.SetLabel] {
			for _, one := range s.Set(w).Members {
				l.Workloads = append(l.Workloads, one.Name)
			}
		}
	}
	l.Workloads = slices.Compact(slices.Sorted(slices.Values(l.Workloads)))
	return l
}
