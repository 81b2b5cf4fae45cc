package workload

import "drover/internal/errs"

// MayHoldOutput returns an error if the workload's packets cannot be held for restore points. Holding needs a network
// namespace that drover created for the workload, and an address that moves with it.
func (s Spec) MayHoldOutput() error {
	if s.HasOwnNetwork() {
		return nil
	}
	return errs.New(errs.Refused, "the output of %s cannot be held: drover has not given it a network of its own", s.Name).
		WithNext("start it with `drover run NAME --address ADDRESS -- COMMAND` or with --network, or leave out --hold-output")
}
