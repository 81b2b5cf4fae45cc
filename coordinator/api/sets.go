package api

import "drover/internal/errs"

// SetLabel is the label that puts workloads into a set. Those with the same value on one host move together.
const SetLabel = "drover/set"

// ProjectLabel has the name of a workload's compose project, if that was adopted as a whole. The project's further
// containers then join the set by themselves.
const ProjectLabel = "drover/project"

// MaxSet is how many workloads can move together.
const MaxSet = 32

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
