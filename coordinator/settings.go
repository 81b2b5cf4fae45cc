package coordinator

import workerapi "drover/worker/api"

// settingsFormat is the first format whose hosts carry a tree's settings.
const settingsFormat = 3

// settingsNotKept warns that a target of an earlier release does not give a tree the settings that it has.
func settingsNotKept(inv workerapi.Inventory, target workerapi.HostFacts) []workerapi.Finding {
	if s := inv.Settings; target.Format >= settingsFormat || len(s.Limits)+len(s.Pinned) == 0 && !s.IOPriority {
		return nil
	}
	return []workerapi.Finding{{
		Check: "settings", Host: target.Name, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: "this host's older release of drover keeps neither the tree's limits, its processors nor its I/O priority",
		Mend:   "upgrade it, or set them again after the move",
	}}
}
