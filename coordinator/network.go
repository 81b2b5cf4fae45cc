package coordinator

import (
	"strings"

	workerapi "drover/worker/api"
)

// networkFormat is the first format whose workers carry what a tree has set in its network.
const networkFormat = 4

// networkNotKept warns of the network settings that an older target drops. It refuses a tree with firewall rules, links,
// addresses or routes of its own by itself, because it does not know Inventory.Network.
func networkNotKept(inv workerapi.Inventory, target workerapi.HostFacts) []workerapi.Finding {
	if target.Format >= networkFormat || len(inv.NetworkSettings) == 0 {
		return nil
	}
	return []workerapi.Finding{{
		Check: "network", Host: target.Name, Verdict: workerapi.Go, Grade: workerapi.Warning,
		Detail: "this host's older release of drover does not keep the tree's " + strings.Join(inv.NetworkSettings, ", nor its "),
		Mend:   "upgrade it first",
	}}
}
