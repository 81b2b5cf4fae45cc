package record

import (
	"fmt"
	"slices"

	"drover/internal/errs"
	"drover/internal/workload"
)

// RevisionsFormat is the first format in which a spec has a revision, and a cold move begins a new Line.
const RevisionsFormat = 9

// specAfterStart returns w's spec once its owner has started a tree with the spec found. That may be from a restore point
// or a checkpoint, and older than the record's. It never takes a port from another workload.
func (s *State) specAfterStart(w Workload, found workload.Spec) workload.Spec {
	if s.FormatNow() < RevisionsFormat {
		return found
	}
	spec := found.Revised(w.Spec)
	spec.Revision = max(spec.Revision, w.Spec.Revision)
	free := slices.DeleteFunc(slices.Clone(spec.Publish), func(p workload.Port) bool {
		return !slices.ContainsFunc(w.Spec.Publish, p.Clashes) && s.mayPublish(workload.Spec{Name: w.Name, Publish: []workload.Port{p}}) != nil
	})
	if len(free) < len(spec.Publish) {
		spec.Publish, spec.Revision = free, spec.Revision+1
	}
	return spec
}

// Unroutable returns an error for the first workload whose clients cannot reach it because of the record: its network is
// missing, or another workload has its address or one of its ports. A rebuild or a recovery of an earlier release, or
// with its workers, can leave that.
func (s *State) Unroutable() error {
	var routed []string
	for name, w := range s.Workloads {
		if _, ok := w.Spec.Routed(); ok {
			routed = append(routed, name)
		}
	}
	slices.Sort(routed)
	holders := map[string]string{}
	for _, name := range routed {
		w := s.Workloads[name]
		addr, _ := w.Spec.Routed()
		if _, missing := s.Network(w.Spec.Network); missing != nil && !w.Ended() {
			return errs.New(errs.Conflict, "%s has the address %s in network %s, which the record lacks", name, addr, w.Spec.Network).
				WithNext("add it with the range and the options that it had; drover network add --help says how")
		}
		claims := []string{"the address " + addr.String()}
		for _, p := range w.Spec.Publish {
			claims = append(claims, fmt.Sprint("the published port ", workload.Port{Host: p.Host, Inside: p.Host, UDP: p.UDP}))
		}
		for _, claim := range claims {
			if other := holders[claim]; other != "" {
				return errs.New(errs.Conflict, "%s and %s both have %s", other, name, claim).
					WithNext("give one of them another; drover update --help says how")
			}
			holders[claim] = name
		}
	}
	return nil
}
