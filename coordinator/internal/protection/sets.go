package protection

import (
	"context"

	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

// noteSet labels a workload and those that the doctor ties to it as one set. The doctor cannot inspect them once their
// host is dead, so only the label keeps them together in a recovery.
func (pr *Protector) noteSet(ctx context.Context, w record.Workload, findings []workerapi.Finding) {
	var tied []string
	for _, f := range findings {
		if f.With != "" {
			tied = append(tied, f.With)
		}
	}
	var label record.Label
	pr.node.Read(func(s *record.State) { label = s.Joining(w.Name, tied) })
	if len(label.Workloads) == 0 {
		return
	}
	if err := pr.node.Record(ctx, label); err != nil {
		pr.node.Log.Warn("a recovery may part workloads that talk to each other", "workload", w.Name, "others", tied, "error", err)
	}
}
