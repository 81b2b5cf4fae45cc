package record

import (
	"iter"
	"maps"
	"slices"
)

// index finds workloads without a scan of all of them. It is not stored: Load makes it anew.
type index struct {
	owned     map[string][]string // by host, sorted; a list is replaced, never changed
	sets      map[string][]string // the members, likewise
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
	if was := s.Workloads[w.Name].SetName(); was != w.SetName() {
		unlist(s.index.sets, was, w.Name)
	}
	s.Workloads[w.Name] = w
	list(s.index.owned, w.Owner, w.Name)
	if w.SetName() != "" {
		list(s.index.sets, w.SetName(), w.Name)
	}
	mark(s.index.protected, w.Name, w.Protection != nil)
	mark(s.index.lost, w.Name, w.Life == Lost)
	mark(s.index.stored, w.Name, len(w.Points.All()) > 0)
}

func (s *State) drop(name string) {
	if s.Workloads[name].Spec.Network != "" {
		s.rerouted(reroute{workload: name})
	}
	unlist(s.index.owned, s.Workloads[name].Owner, name)
	unlist(s.index.sets, s.Workloads[name].SetName(), name)
	delete(s.index.protected, name)
	delete(s.index.lost, name)
	delete(s.index.stored, name)
	delete(s.Workloads, name)
}

// list adds a name to the sorted list of a key.
func list(lists map[string][]string, key, name string) {
	if i, found := slices.BinarySearch(lists[key], name); !found {
		lists[key] = slices.Insert(slices.Clip(lists[key]), i, name)
	}
}

// unlist removes a name from the list of a key, and the key with its last name.
func unlist(lists map[string][]string, key, name string) {
	lists[key] = slices.DeleteFunc(slices.Clone(lists[key]), func(n string) bool { return n == name })
	if len(lists[key]) == 0 {
		delete(lists, key)
	}
}

func mark(set map[string]bool, name string, in bool) {
	if in {
		set[name] = true
	} else {
		delete(set, name)
	}
}

func newIndex(all map[string]Workload) index {
	x := index{
		owned: map[string][]string{}, sets: map[string][]string{},
		protected: map[string]bool{}, lost: map[string]bool{}, stored: map[string]bool{},
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		w := all[name]
		x.owned[w.Owner] = append(x.owned[w.Owner], name)
		if set := w.SetName(); set != "" {
			x.sets[set] = append(x.sets[set], name)
		}
		mark(x.protected, name, w.Protection != nil)
		mark(x.lost, name, w.Life == Lost)
		mark(x.stored, name, len(w.Points.All()) > 0)
	}
	return x
}

func (x index) clone() index {
	return index{maps.Clone(x.owned), maps.Clone(x.sets), maps.Clone(x.protected), maps.Clone(x.lost), maps.Clone(x.stored), slices.Clip(x.reroutes)}
}
