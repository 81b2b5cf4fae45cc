package record

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// HostDecide changes the decisions about a host's local state.
type HostDecide struct {
	Name string `json:"name"`
	api.DecisionChange
}

func (HostDecide) kind() Type { return TypeHostDecide }

// subject names no path, because viewers read the audit trail.
func (d HostDecide) subject() string { return d.Name }

func (d HostDecide) apply(s *State, _ meta) error {
	h, ok := s.Hosts[d.Name]
	if !ok {
		return unknown("host", d.Name)
	}
	if err := d.Check(); err != nil {
		return err
	}
	h.Decisions = workerapi.LocalDecisions{
		Stay: edited(h.Decisions.Stay, d.Stay, slices.Concat(d.Take, d.Forget)),
		Take: edited(h.Decisions.Take, d.Take, slices.Concat(d.Stay, d.Forget)),
	}
	size := 0
	for _, name := range slices.Concat(h.Decisions.Stay, h.Decisions.Take) {
		size += len(name)
	}
	if size > api.MaxDecisions {
		return errs.New(errs.Invalid, "the decisions of host %s would have %d bytes, more than %d", d.Name, size, api.MaxDecisions).
			WithNext("decide about directories instead of the files in them")
	}
	s.Hosts[d.Name] = h
	return nil
}
