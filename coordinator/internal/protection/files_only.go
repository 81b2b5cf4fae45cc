package protection

import (
	"slices"

	workerapi "drover/worker/api"
)

const (
	// filesOnlyFormat is the first format of workers that know restore points without processes.
	filesOnlyFormat = 9
	// checkFilesOnly is the Finding.Check of the warning that a workload gets such points.
	checkFilesOnly = "restore points"
)

// asFilesOnly reduces the inventory of a container that cannot be dumped to what a start on its files needs, and adds a
// warning. It returns other inventories as they are.
func asFilesOnly(inv workerapi.Inventory) workerapi.Inventory {
	if inv.Container == nil || inv.Container.FilesOnly == "" {
		return inv
	}
	inv.ColdFindings = nil // nothing is stopped
	inv = inv.ForCold()
	inv.Findings = slices.Insert(inv.Findings, 0, workerapi.Finding{
		Host: inv.Host, Check: checkFilesOnly, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: "those of " + inv.Workload + " have only files, and a recovery starts it afresh: " + inv.Container.FilesOnly,
	})
	return inv
}
