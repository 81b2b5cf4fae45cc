package workload

import (
	"net/netip"
	"strings"

	"drover/internal/errs"
)

// ThisHost is the name that a host uses for itself as the holder of an address.
const ThisHost = "this host"

// AddressTaken returns the error for a workload whose address is in use by holder.
func AddressTaken(s Spec, holder string) error {
	return errs.New(errs.Conflict, "%s%s has it", addressTaken(s), holder).WithNext("choose an address that is free")
}

// AddressHolder returns the holder named in an AddressTaken error, even one from another host. It returns "" for other
// errors.
func AddressHolder(s Spec, err error) string {
	if err == nil {
		return ""
	}
	_, holder, taken := strings.Cut(err.Error(), addressTaken(s))
	if holder, _, whole := strings.Cut(holder, " has it"); taken && whole {
		return holder
	}
	return ""
}

// addressTaken returns the prefix of the error's text. It is the same in every release, because coordinators recognise
// the error by it.
func addressTaken(s Spec) string {
	p, _ := netip.ParsePrefix(s.Address) // the spec is valid
	return "address " + p.Addr().String() + " of workload " + s.Name + " is taken: "
}
