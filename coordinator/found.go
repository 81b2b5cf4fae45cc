package coordinator

import (
	"slices"

	workerapi "drover/worker/api"
)

// asInPoints returns the inventory as a restore point has the tree. A point holds only the programs and the root that
// have come along before: the host that restores it must have the others.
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
