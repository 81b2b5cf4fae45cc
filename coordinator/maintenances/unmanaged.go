package maintenances

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
)

// noteUnmanaged adds to f what runs without drover on the hosts that are about to get their orders. A service may have
// started since the maintenance was accepted.
func (ms *Maintenances) noteUnmanaged(ctx context.Context, m api.Maintenance, f Facts) {
	var drained []string
	for _, h := range m.Hosts {
		host, member := f.Hosts[h.Name]
		if member && h.Step == api.StepDraining && record.PlanEnded(f.Plan.State) && host.InUse == "" && host.Boot != "" {
			drained = append(drained, h.Name)
		}
	}
	if len(drained) == 0 {
		return
	}
	for _, u := range ms.others.Left(ctx, drained) {
		host := f.Hosts[u.Host]
		if host.Unmanaged = node.Listed(slices.Concat(u.Names(false), u.Names(true))); u.Unknown != "" {
			host.Unmanaged = "not known"
		}
		if why := u.Reason(); u.Refuses {
			host.InUse = why.Text + " (" + why.Command + ")"
		}
		f.Hosts[u.Host] = host
	}
}
