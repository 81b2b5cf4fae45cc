package workloads

import "drover/worker/internal/tree"

// Divert implements tree.SourceNetwork.
func (l *sourceTree) Divert(target string) (tree.Diversion, error) {
	addr, ok := l.rec.Spec.Routed()
	if !ok || l.h.here.Router == nil {
		return nil, nil //nolint:nilnil // its packets cannot wait
	}
	d, err := l.h.here.Router.Divert(addr, target)
	if err != nil {
		return nil, err
	}
	return d, nil
}
