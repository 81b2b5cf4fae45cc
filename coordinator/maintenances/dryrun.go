package maintenances

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/coordinator/record"
)

// maxRehearsed is the number of waves that a dry run rehearses. Each costs a pass over the whole fleet.
const maxRehearsed = 200

// rehearse adds a forecast to a maintenance whose waves are numbered.
func (ms *Maintenances) rehearse(ctx context.Context, m api.Maintenance) (api.Maintenance, error) {
	drains, first := drains(m), 0
	ms.node.Read(func(s *record.State) {
		for workloads := 0; first < min(len(drains), maxRehearsed) && workloads < record.MaxPlanItems; first++ {
			for _, host := range drains[first].Drained() {
				workloads += len(s.Owned(host))
			}
		}
	})
	waves, warnings, err := ms.plans.RehearseWaves(ctx, m.Spec.Name, plans.Waves{Drains: drains[:first], Return: m.Spec.Return})
	m.Forecast, m.Warnings = predict(m.Spec, len(drains), waves, ms.node.Maintenances(), time.Now().UTC()), warnings
	if ms.OwnCopies != nil {
		m.Warnings = append(ms.OwnCopies(ctx, m.Spec.Hosts), m.Warnings...)
	}
	return m, err
}
