package worker

import (
	"path/filepath"

	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
	"drover/worker/keeper"
	"drover/worker/network/firewall"
	"drover/worker/network/wireguard"
)

// Helper runs the helper process that the command line asks for, and returns its exit code. args includes the program's
// name. ran is false if it asks for none.
func Helper(args []string) (code int, ran bool) {
	switch filepath.Base(args[0]) {
	case manager.ShimName: // a container runtime starts it in place of CRIU
		return manager.ShimMain(args[1:]), true
	case placeholder.Name: // containerd's shim starts it in place of runc
		return placeholder.Main(args[1:]), true
	}
	if len(args) > 2 && args[1] == "keeper" && args[2] == wireguard.Command {
		return wireguard.Main(args[3:]), true
	}
	if len(args) > 1 && args[1] == "keeper" {
		return keeper.Main(args[2:]), true
	}
	if len(args) == 2 && args[1] == firewall.HelperName {
		return firewall.Main(), true
	}
	return 0, false
}
