// Package worker is where cmd/drover starts the programs that run as root on each host: the daemon (New), and the
// helper processes that the daemon starts from the same binary (Helper). Their code is in worker/internal.
package worker

import (
	"context"
	"path/filepath"

	"drover/worker/driver/container/manager"
	"drover/worker/driver/container/placeholder"
	"drover/worker/keeper"
	"drover/worker/network/firewall"
	"drover/worker/network/routed"
	"drover/worker/network/wireguard"
)

type (
	// Config is what the daemon is started with.
	Config = AgentConfig
	// Parts are the daemon's replaceable components.
	Parts = AgentParts
	// NetworkSettings are what a host's configuration says about cluster networks.
	NetworkSettings = routed.Settings
	// UpgradeReport is the result of CheckUpgrade.
	UpgradeReport = upgradeReport
)

// New prepares the daemon's directories, journal and workloads, but does not serve yet. The caller must call Run, which
// also releases those resources.
func New(cfg Config) (*Agent, error) { return newAgent(cfg) }

// CheckSpill creates the directory Config.StoreSpill and checks that stores can spill to it.
func CheckSpill(dir string) error { return checkSpill(dir) }

// CheckUpgrade finds what stands in the way of replacing this host's daemons by this program. It changes nothing.
func CheckUpgrade(ctx context.Context, stateDir, runDir string) (UpgradeReport, error) {
	return checkUpgrade(ctx, stateDir, runDir)
}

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
