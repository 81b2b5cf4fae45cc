package plans

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/moves"
	"drover/coordinator/record"
)

// mayMoveCold refuses a plan that orders cold moves which the caller could not order one by one. Each move is checked
// again when it begins, as are those that only turn out to be cold.
func (ps *Plans) mayMoveCold(ctx context.Context, spec api.PlanSpec) (err error) {
	ps.node.Read(func(s *record.State) {
		var cold []string
		for _, item := range spec.Migrations {
			if item.Options.IsCold() {
				cold = append(cold, item.Workload)
			}
		}
		for _, host := range spec.Drained() {
			if spec.DrainOptions.IsCold() {
				cold = append(cold, s.Owned(host)...)
			}
		}
		for _, name := range cold {
			if w, ok := s.Workloads[name]; ok && w.Active() && err == nil {
				err = moves.MayMoveCold(ctx, w)
			}
		}
	})
	return err
}
