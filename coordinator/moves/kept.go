package moves

import (
	"context"
	"time"

	"drover/coordinator/api"
)

// RemoveExpiredSources removes a host's kept copies whose time is over. A move keeps its frozen source if the tree has died
// on the target and cannot be reclaimed. Until then only a person removes it, also if it is in the way of a move back: the
// target's files may turn out to be damaged.
func (mv *Moves) RemoveExpiredSources(host string, hb api.Heartbeat, now time.Time) {
	for i := range hb.Workloads {
		name, until := hb.Workloads[i].Name, hb.Workloads[i].KeptUntil
		if until.IsZero() || now.Before(until) {
			continue
		}
		mv.orphans.Go(host+" "+name, func() { // ends with the leadership term
			ctx, cancel := context.WithTimeout(mv.fleet.Lead, orphanLimit)
			defer cancel()
			// Without Force, the copy stays for as long as the workload lives nowhere else.
			if _, err := mv.lifecycle.Remove(ctx, name, api.RemoveOptions{Host: host}); err != nil {
				mv.node.Log.Debug("the kept source of a move could not be removed yet", "workload", name, "host", host, "error", err)
			}
		})
	}
}
