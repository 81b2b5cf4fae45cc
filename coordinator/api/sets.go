package api

import (
	"cmp"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// SetLabel is the label that puts workloads into a set. Those with the same value on one host move together.
const SetLabel = "drover/set"

// ProjectLabel has the name of a workload's compose project, if that was adopted as a whole. The project's further
// containers then join the set by themselves.
const ProjectLabel = "drover/project"

// MaxSet is how many workloads can move together.
const MaxSet = 32

// Set is the workloads that move, are protected and are recovered together. A lone workload is a set of one without a name.
type Set struct {
	Name    string     `json:"name"`
	Members []Workload `json:"members"` // by name
}

// SetName returns the name of a workload's set, or "" if it is alone.
func (w Workload) SetName() string { return w.Labels[SetLabel] }

// Project returns the name of its compose project if that was adopted as a whole, or "".
func (w Workload) Project() string { return w.Labels[ProjectLabel] }

// HasTree reports whether a workload is neither lost nor has exited.
func (w Workload) HasTree() bool {
	return w.Status.State != workload.Exited && w.Status.State != workload.Lost
}

// SetNamed returns the set with that name among the workloads. It has no members if there is none.
func SetNamed(all []Workload, name string) Set {
	set := Set{Name: name}
	for _, w := range all {
		if name != "" && w.SetName() == name {
			set.Members = append(set.Members, w)
		}
	}
	return set
}

// IsProject reports whether the set has a compose project that was adopted as a whole.
func (s Set) IsProject() bool {
	return slices.ContainsFunc(s.Members, func(w Workload) bool { return w.Project() != "" })
}

// InOrder returns the members so that each comes after those that it needs. What compose declares counts first.
func (s Set) InOrder() []Workload {
	dependencies := func(w Workload) int {
		if w.Status.Project == nil {
			return 0
		}
		return len(w.Status.Project.After)
	}
	return slices.SortedStableFunc(slices.Values(s.Members), func(a, b Workload) int {
		return cmp.Or(dependencies(a)-dependencies(b), a.Rank-b.Rank)
	})
}

// Deputy returns the member that stands for the set where a call takes one workload: the first that has not ended for
// good, preferably one with an address. The set must have members.
func (s Set) Deputy() Workload {
	members := slices.DeleteFunc(slices.Clone(s.Members), Workload.HasEndedForGood)
	if len(members) == 0 {
		members = s.Members
	}
	return members[max(0, slices.IndexFunc(members, func(w Workload) bool { return w.Spec.Address != "" }))]
}

// HasEndedForGood reports whether a workload has ended while its host was up, and nothing is about to start it.
func (w Workload) HasEndedForGood() bool {
	s := w.Status
	if s.End == nil || s.State == workload.Lost {
		return s.State == workload.Exited
	}
	return !s.End.Restarting && s.End.Cause != workload.HostDown
}

// SetRequest says which other workloads a migration takes along, besides those of the workload's set.
type SetRequest struct {
	With  []string `json:"with,omitempty"`  // on the same host; all become one set
	Alone bool     `json:"alone,omitempty"` // move no others, even if that separates workloads that need each other
}

// Checked returns the request, or an error if it makes no sense. A nil request is an empty one.
func (r *SetRequest) Checked() (SetRequest, error) {
	switch {
	case r == nil:
		return SetRequest{}, nil
	case r.Alone && len(r.With) > 0:
		return *r, errs.New(errs.Invalid, "a service cannot move both alone and with others").WithNext("give either --with or --alone")
	case len(r.With) >= MaxSet:
		return *r, errs.New(errs.Invalid, "at most %d services can move together, not %d", MaxSet, len(r.With)+1)
	}
	return *r, nil
}
