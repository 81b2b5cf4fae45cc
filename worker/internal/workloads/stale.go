package workloads

import (
	"context"

	"drover/internal/model/workload"
	"drover/worker/internal/files/programs"
	"drover/worker/internal/state/records"
)

func programsOf(r records.Record, pids []int) programs.Tree {
	return programs.Tree{Spec: r.Place.Rooted(r.Spec), Pid: r.Pid, Pids: pids}
}

// Stale implements workerapi.Discoverer.
func (h *Host) Stale(context.Context) (map[string][]string, error) {
	all := map[string][]string{}
	for _, r := range h.store.All() {
		if !r.Alive() || r.State == workload.Fenced || r.State == workload.Starting {
			continue
		}
		if files := h.entry(r.Spec.Name).stale.Measure(programsOf(r, r.Pids()), r.Started); len(files) > 0 {
			all[r.Spec.Name] = files
		}
	}
	return all, nil
}
