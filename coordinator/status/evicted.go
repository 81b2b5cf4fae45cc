package status

import (
	"time"

	"drover/coordinator/node"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// evicted returns a reason if a host has removed restore points for lack of space within the last day.
func evicted(host string, all []workerapi.KeptPoints, now time.Time) []reason.Reason {
	var names []string
	count := 0
	for _, kept := range all {
		if kept.Evicted.Count > 0 && now.Sub(kept.Evicted.Last) < 24*time.Hour {
			names, count = append(names, kept.Workload), count+kept.Evicted.Count
		}
	}
	if count == 0 {
		return nil
	}
	return []reason.Reason{
		reason.New(reason.PointsEvicted, "host %s lacks room, and has removed %d of the older restore points of %s before their time", host, count, node.Listed(names)).
			WithCommand("free some room on %s, or raise its points_limit; drover list points %s shows what is left", host, names[0]),
	}
}
