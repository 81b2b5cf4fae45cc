package protection

import (
	"context"
	"slices"

	"drover/coordinator/record"
	"drover/internal/model/migration"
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

// inSet reports whether w's set has other members.
func (pr *Protector) inSet(w record.Workload) (is bool) {
	pr.node.Read(func(s *record.State) { is = len(s.SetOf(s.Workloads[w.Name])) > 0 })
	return is
}

// settledTogether reports whether a finding about w is no obstacle to its points, because the workload that it
// names has points of the same instants.
func settledTogether(w record.Workload, f workerapi.Finding) bool {
	return w.Protection != nil && slices.Contains(w.Protection.With, f.With) && (f.Check == "volumes" || f.Resettable)
}

// recoveredWith returns workerapi.Inventory.Members for a recovery of w, which replaces their ended copies too.
func (pr *Protector) recoveredWith(w record.Workload) map[string]migration.Epoch {
	epochs := map[string]migration.Epoch{}
	pr.node.Read(func(s *record.State) {
		for _, member := range s.SetOf(w) {
			if member.Protection != nil && member.Owner == w.Owner {
				epochs[member.Name] = member.Epoch
			}
		}
	})
	return epochs
}
