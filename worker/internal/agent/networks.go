package agent

import (
	"context"
	"net"
	"path/filepath"

	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/network/routed"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/workloads"
)

// NetworkSettings are what a host's configuration says about cluster networks.
type NetworkSettings = routed.Settings

// openRouter comes before the workloads, which may start at once after a boot.
func (a *Agent) openRouter() {
	settings := a.cfg.Network
	if settings.Address == "" {
		settings.Address, _, _ = net.SplitHostPort(a.cfg.Advertise) // the router says if there is none
	}
	a.router = routed.Open(context.Background(), routed.Config{
		Settings: settings, Host: a.cfg.Name, StateDir: a.cfg.StateDir, RunDir: a.cfg.RunDir, Log: a.log, Drift: a.drift,
		NetNS: func(workload string) string { return filepath.Join(resources.NetNSDir(a.cfg.RunDir), workload) },
	})
}

var _ workerapi.Router = services{}

func (s services) Passing(_ context.Context, q workerapi.PassingQuery) ([]routes.Passing, error) {
	return s.a.router.Transit(q.List, q.Forget)
}

func (s services) Reset(_ context.Context, name string, connections []routes.Connection) error {
	if err := workload.ValidName("workload", name); err != nil {
		return err
	}
	return s.a.router.Reset(name, connections)
}

var _ workerapi.RangeChecker = services{}

func (s services) CheckRange(_ context.Context, n routes.Network) error {
	if err := n.Check(); err != nil {
		return err
	}
	return s.a.router.CheckRange(n)
}

// keepNetwork repairs what the workloads have in the network, until stop is called.
func (a *Agent) keepNetwork(ctx context.Context) (stop func()) {
	if h, own := a.workloads.(*workloads.Host); own {
		return h.KeepNetwork(ctx)
	}
	return func() {}
}
