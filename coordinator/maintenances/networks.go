package maintenances

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
)

// Networks finds and ends the traffic that depends on hosts.
type Networks interface {
	Depends(ctx context.Context, hosts []string) []reason.Reason
	CutPassing(ctx context.Context, host string) ([]routes.Transit, error)
}

// noteTraffic adds to f the network traffic that still passes through drained hosts that are about to run the command.
// It first resets those connections if Spec.CutAfter has elapsed.
func (ms *Maintenances) noteTraffic(ctx context.Context, m api.Maintenance, f Facts) {
	for _, h := range m.Hosts {
		host, member := f.Hosts[h.Name]
		if !member || h.Step != api.StepDraining || !record.PlanEnded(f.Plan.State) || host.InUse != "" || host.Boot == "" {
			continue
		}
		if after := m.Spec.CutAfter; after != nil && f.Now.Sub(f.Plan.Ended) >= *after && m.State == api.PlanRunning {
			if _, err := ms.Networks.CutPassing(ctx, h.Name); err != nil {
				ms.node.Log.Warn("connections through a drained host could not be reset; retrying", "host", h.Name, "error", err)
			}
		}
		if all := ms.Networks.Depends(ctx, []string{h.Name}); len(all) > 0 {
			host.Traffic = all[0]
			f.Hosts[h.Name] = host
		}
	}
}
