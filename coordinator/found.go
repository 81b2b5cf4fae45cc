package coordinator

import (
	"slices"

	workerapi "drover/worker/api"
)

// asInPoints adjusts an inventory to what a restore point contains. A point has only the programs and the root that an
// earlier move copied. The host that restores it must have the rest.
func asInPoints(inv workerapi.Inventory) workerapi.Inventory {
	if !inv.OwnRoot {
		inv.Root = nil
	}
	inv.Files = slices.Clone(inv.Files)
	for i, f := range inv.Files {
		inv.Files[i].Program = f.Bound
	}
	return inv
}
