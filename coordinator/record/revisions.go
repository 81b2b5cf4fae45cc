package record

import (
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// specAfterStart returns the spec to record once w's owner has started a tree. found is the spec that the tree was
// started with. It may come from a restore point or a checkpoint, and so be older than the record's. The result omits
// ports that another workload has published since.
func (s *State) specAfterStart(w Workload, found workload.Spec) workload.Spec {
	if !s.revisesSpecs() {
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

// Unroutable returns an error for the first workload whose clients cannot reach it because of the record: its network
// is missing, or another workload has its address or one of its ports. This can result from a rebuild or a recovery
// that involved coordinators or workers of an earlier release.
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
		if other := holders[w.Spec.Address]; other != "" {
			return errs.New(errs.Conflict, "%s and %s both have the address %s", other, name, addr).
				WithNext("remove the one that is no longer in use; drover list shows which runs")
		}
		holders[w.Spec.Address] = name
		for _, p := range w.Spec.Publish {
			port := workload.Port{Host: p.Host, Inside: p.Host, UDP: p.UDP}.String()
			if other := holders[port]; other != "" {
				return errs.New(errs.Conflict, "%s and %s both publish port %s", other, name, port).
					WithNext("close it for one of them: drover update %s --unpublish %s", name, port)
			}
			holders[port] = name
		}
	}
	return nil
}
