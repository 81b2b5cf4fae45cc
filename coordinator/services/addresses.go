package services

import (
	"net/netip"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
)

func addressClaim(addr netip.Addr) string { return "address " + addr.String() }

// ClaimAddress claims the address of a workload that is about to start, until release is called. It refuses an address
// that another living workload has, and what record.State.MayRoute refuses. The record does not know the addresses of
// machines; the workload's host checks those on its network.
func (l *Services) ClaimAddress(spec workload.Spec) (release func(), err error) {
	address, err := netip.ParsePrefix(spec.Address)
	if err != nil { // it has none
		return func() {}, nil //nolint:nilerr // the spec is valid
	}
	release, free := l.starts.Take(addressClaim(address.Addr()))
	if !free {
		return nil, errs.New(errs.Conflict, "address %s is just being given to another service", address.Addr()).WithNext("choose an address that is free")
	}
	if err := l.mayHave(spec); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

// mayHave fails if a spec's address, network or published ports are not to be had.
func (l *Services) mayHave(spec workload.Spec) (err error) {
	own, _ := netip.ParsePrefix(spec.Address) // it may have none
	l.node.Read(func(s *record.State) {
		if err = s.MayRoute(spec); err != nil {
			return
		}
		for _, w := range s.Workloads {
			if p, wrong := netip.ParsePrefix(w.Spec.Address); wrong == nil && p.Addr() == own.Addr() && w.Name != spec.Name && (!w.Ended() || w.End != nil && w.End.Armed) {
				err = workload.AddressTaken(spec, "service "+w.Name)
			}
		}
	})
	return err
}

// giveAddress is like ClaimAddress. If the spec names a cluster network but no address, it first assigns the lowest
// free address of the network.
func (l *Services) giveAddress(spec *workload.Spec) (release func(), err error) {
	if spec.Network == "" || spec.Address != "" {
		return l.ClaimAddress(*spec)
	}
	var n routes.Network
	var chosen netip.Addr
	l.node.Read(func(s *record.State) { // an address in use is always either claimed or recorded
		if n, err = s.Network(spec.Network); err != nil {
			return
		}
		used := map[netip.Addr]bool{}
		for _, w := range s.Workloads {
			addr, _ := w.Spec.Routed()
			used[addr] = true
		}
		for addr := range n.Addresses() {
			if used[addr] {
				continue
			}
			if claim, free := l.starts.Take(addressClaim(addr)); free {
				chosen, release = addr, claim
				return
			}
		}
	})
	if err != nil {
		return nil, err
	}
	if !chosen.IsValid() {
		return nil, errs.New(errs.Refused, "network %s has no free address in %s", n.Name, n.Range).
			WithNext("a service keeps its address until it is removed; drover list lists them")
	}
	if err := l.mayHave(spec.At(chosen)); err != nil {
		release()
		return nil, err
	}
	*spec = spec.At(chosen)
	return release, nil
}
