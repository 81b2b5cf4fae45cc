package record

import (
	"iter"
	"maps"
	"slices"
)

// index finds workloads without a scan of all of them. It is not stored: Load makes it anew.
type index struct {
	owned     map[string][]string // by host, sorted; a list is replaced, never changed
	protected map[string]bool
	lost      map[string]bool
	stored    map[string]bool
	reroutes  []reroute // the last changes of the routes, up to Routing.Count
}

// Owned returns the names of a host's workloads, sorted. The caller must not change the list.
func (s *State) Owned(host string) []string { return s.index.owned[host] }

// Protected returns the names of the protected workloads, in no order.
func (s *State) Protected() iter.Seq[string] { return maps.Keys(s.index.protected) }

// Stored returns the names of the workloads of which a host may have restore points, in no order.
func (s *State) Stored() iter.Seq[string] { return maps.Keys(s.index.stored) }

// Lost returns the names of the workloads that went down with their hosts, sorted.
func (s *State) Lost() []string { return slices.Sorted(maps.Keys(s.index.lost)) }

// put adds or replaces a workload. Commands change s.Workloads by put and drop alone.
func (s *State) put(w Workload) {
	w.Line = s.lineOf(w)
	if was, ok := s.Workloads[w.Name]; ok && was.Owner != w.Owner {
		s.drop(w.Name)
	}
	if !s.Workloads[w.Name].route().Equal(w.route()) {
		s.rerouted(reroute{workload: w.Name})
	}
	if w.Output != nil && !w.holdsOutputAt(w.Output.Epoch) {
		w.Output = nil
	}
	w.Lease = s.leaseFor(w)
	s.Workloads[w.Name] = w
	owned := s.index.owned[w.Owner]
	if i, found := slices.BinarySearch(owned, w.Name); !found {
		s.index.owned[w.Owner] = slices.Insert(slices.Clip(owned), i, w.Name)
	}
	mark(s.index.protected, w.Name, w.Protection != nil)
	mark(s.index.lost, w.Name, w.Life == Lost)
	mark(s.index.stored, w.Name, len(w.Points.All()) > 0)
}

func (s *State) drop(name string) {
	if s.Workloads[name].Spec.Network != "" {
		s.rerouted(reroute{workload: name})
	}
	owner := s.Workloads[name].Owner
	left := slices.DeleteFunc(slices.Clone(s.index.owned[owner]), func(n string) bool { return n == name })
	if s.index.owned[owner] = left; len(left) == 0 {
		delete(s.index.owned, owner)
	}
	delete(s.index.protected, name)
	delete(s.index.lost, name)
	delete(s.index.stored, name)
	delete(s.Workloads, name)
}

func mark(set map[string]bool, name string, in bool) {
	if in {
		set[name] = true
	} else {
		delete(set, name)
	}
}

func newIndex(all map[string]Workload) index {
	x := index{owned: map[string][]string{}, protected: map[string]bool{}, lost: map[string]bool{}, stored: map[string]bool{}}
	for name, w := range all {
		x.owned[w.Owner] = append(x.owned[w.Owner], name)
		mark(x.protected, name, w.Protection != nil)
		mark(x.lost, name, w.Life == Lost)
		mark(x.stored, name, len(w.Points.All()) > 0)
	}
	for _, names := range x.owned {
		slices.Sort(names)
	}
	return x
}

func (x index) clone() index {
	return index{maps.Clone(x.owned), maps.Clone(x.protected), maps.Clone(x.lost), maps.Clone(x.stored), slices.Clip(x.reroutes)}
}
