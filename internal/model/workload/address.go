package workload

import (
	"net/netip"

	"drover/internal/errs"
)

// ThisHost is the name that a host uses for itself as the holder of an address.
const ThisHost = "this host"

// AddressTaken returns the error for a workload whose address is in use by holder.
func AddressTaken(s Spec, holder string) error {
	p, _ := netip.ParsePrefix(s.Address) // the spec is valid
	return errs.New(errs.Conflict, "address %s of workload %s is taken: %s has it", p.Addr(), s.Name, holder).
		WithCause(errs.AddressTaken, holder).WithNext("choose an address that is free; services with the same label drover/set share one")
}
