package workload

import "drover/internal/errs"

// MayHoldOutput refuses a workload whose packets cannot wait for restore points: they must have a network namespace
// of drover's to themselves, and an address that moves.
func (s Spec) MayHoldOutput() error {
	if s.Kind == Run && s.Address != "" {
		return nil
	}
	return errs.New(errs.Refused, "the output of %s cannot be held: drover has not given it a network of its own", s.Name).
		WithNext("start it with drover run --address, or leave out --hold-output")
}
