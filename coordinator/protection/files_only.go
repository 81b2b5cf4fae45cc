package protection

import (
	"slices"

	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// checkFilesOnly is the Finding.Check of the finding that a workload gets such points.
const checkFilesOnly = "restore points"

// asFilesOnly reduces the inventory of a workload that cannot be dumped to what a start on its files needs, and adds a
// finding. That is a refusal unless the operator has accepted it, or lets the workload start afresh anyway. It returns
// other inventories as they are.
func asFilesOnly(inv workerapi.Inventory, mayStartAfresh bool) workerapi.Inventory {
	why := inv.WhyFilesOnly()
	if why == "" || inv.Container == nil && inv.Format <= protocol.Previous {
		return inv
	}
	loss := workerapi.Finding{
		Host: inv.Host, Check: checkFilesOnly, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: "those of " + inv.Workload + " have only files, and a recovery starts it afresh: " + why,
	}
	if !mayStartAfresh {
		loss.Verdict, loss.Grade, loss.Decision = workerapi.NoGo, "", inv.Spec.FilesOnlyDecision()
	}
	if i := slices.IndexFunc(inv.Findings, func(f workerapi.Finding) bool { return f.Detail == why }); i >= 0 && !mayStartAfresh {
		loss.Mend = inv.Findings[i].Mend
	}
	inv.ColdFindings = nil // nothing is stopped
	inv = inv.ForCold()
	inv.Findings = slices.Concat(workerapi.Decide([]workerapi.Finding{loss}, inv.Spec), inv.Findings)
	return inv
}
