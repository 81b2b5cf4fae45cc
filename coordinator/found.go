package coordinator

import (
	"strings"

	"drover/coordinator/protect"
	workerapi "drover/worker/api"
)

// asInPoints returns the inventory with only the volumes that a restore point holds: one that is found becomes a volume
// by a move. It objects if the tree writes files in the others.
func asInPoints(inv workerapi.Inventory) (workerapi.Inventory, protect.Refusal) {
	var held, missing []string
	written := false
	for _, v := range inv.Found {
		if written = written || v.Written; v.New {
			missing = append(missing, v.Dir)
		} else {
			held = append(held, v.Dir)
		}
	}
	inv.Spec = inv.Spec.WithFound(held)
	if !written {
		return inv, protect.Refusal{}
	}
	return inv, protect.Refusal{
		Why: "its restore points would lack its files in " + strings.Join(missing, ", "), Mend: inv.Spec.AgainWith(missing),
	}
}
