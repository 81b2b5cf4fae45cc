package record

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// share applies a protection to the named workload and to those in set.With, whose restore points are taken at the same
// instants. Each workload keeps its own probes.
func (s *State) share(name string, set api.Protection, c meta) error {
	group := append([]string{name}, set.With...)
	slices.Sort(group)
	for _, other := range set.With {
		w, ok := s.Workloads[other]
		switch {
		case !ok:
			return unknown("service", other)
		case other == name:
			return errs.New(errs.Invalid, "%s cannot be protected together with itself", name)
		case w.Ended():
			return errs.New(errs.Conflict, "%s is %s: there is nothing to protect", other, w.Life).
				WithNext("drover show %s", other)
		}
	}
	for _, one := range group {
		s.unshare(one)
	}
	for _, one := range group {
		w, own := s.Workloads[one], set
		own.With = slices.DeleteFunc(slices.Clone(group), func(other string) bool { return other == one })
		if one != name {
			own.Since, own.Probing = c.time, api.Probing{}
			if w.Protection != nil {
				own.Since, own.Probing = w.Protection.Since, w.Protection.Probing
			}
		}
		w.Protection = &own
		w.Points = s.wanted(w, c)
		s.put(w)
	}
	return nil
}

// unshare removes the named workload from Protection.With of all other workloads.
func (s *State) unshare(name string) {
	for _, w := range s.Workloads {
		if w.Protection == nil || !slices.Contains(w.Protection.With, name) {
			continue
		}
		set := *w.Protection
		set.With = slices.DeleteFunc(slices.Clone(set.With), func(other string) bool { return other == name })
		if len(set.With) == 0 {
			set.With = nil
		}
		w.Protection = &set
		s.put(w)
	}
}
