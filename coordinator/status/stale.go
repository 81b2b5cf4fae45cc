package status

import (
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// staleOf says that a workload maps files that its host has replaced.
func staleOf(w record.Workload, st workload.Status) []reason.Reason {
	if len(st.Stale) == 0 {
		return nil
	}
	why := reason.New(reason.WorkloadStale, "%s still uses files that %s has replaced or has in another version: %s", w.Name, w.Owner, node.Listed(st.Stale))
	if t := w.Spec.Traits(); !t.Sandboxed && !t.Supervised {
		return []reason.Reason{why.WithCommand("restart its program, if it may be down for a moment; drover restart %s does so for a service", w.Name)}
	}
	return []reason.Reason{why.WithCommand("if it may be down for a moment: drover restart %s", w.Name)}
}
