package record

import (
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// UnmanagedSet changes the rules for services that are not workloads.
type UnmanagedSet struct {
	api.UnmanagedChange
}

func (UnmanagedSet) kind() Type { return TypeUnmanagedSet }

func (u UnmanagedSet) subject() string { return firstOf(u.Hosts) }

func (u UnmanagedSet) apply(s *State, _ meta) error {
	if err := u.Check(); err != nil {
		return err
	}
	rules, hosts, longest := s.Unmanaged, map[string]Host{}, 0
	if u.Refuse != nil {
		rules.Refuse = *u.Refuse
	}
	if len(u.Hosts) == 0 { // adding a name first cancels its earlier removal, and vice versa
		rules.Own = edited(rules.Own, edited(u.Add, nil, s.Unmanaged.NotOwn), u.Remove)
		rules.NotOwn = edited(rules.NotOwn, edited(u.Remove, nil, s.Unmanaged.Own), u.Add)
	}
	for _, name := range u.Hosts {
		h, ok := s.Hosts[name]
		if !ok {
			return unknown("host", name)
		}
		h.Keep = edited(h.Keep, u.Add, u.Remove)
		hosts[name], longest = h, max(longest, len(h.Keep))
	}
	if max(longest, len(rules.Own), len(rules.NotOwn)) > api.MaxPatterns {
		return errs.New(errs.Invalid, "a list has at most %d names of services", api.MaxPatterns).WithNext("use a pattern such as 'backup-*'")
	}
	s.Unmanaged = rules
	maps.Copy(s.Hosts, hosts)
	return nil
}

// edited returns a new sorted list without repetitions, nil if it is empty.
func edited(list, add, remove []string) []string {
	all := slices.DeleteFunc(slices.Concat(list, add), func(p string) bool { return slices.Contains(remove, p) })
	return slices.Compact(slices.Sorted(slices.Values(all)))
}
