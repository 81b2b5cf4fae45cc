package worker

import (
	"context"
	"net"
	"path/filepath"

	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/network/routed"
	"drover/worker/resources"
)

// openRouter sets up the cluster networks. It runs before the workloads are opened, which may start at once after a boot.
func (a *Agent) openRouter() {
	settings := a.cfg.Network
	if settings.Address == "" {
		settings.Address, _, _ = net.SplitHostPort(a.cfg.Advertise) // the router reports a missing address
	}
	a.router = routed.Open(context.Background(), routed.Config{
		Settings: settings, Host: a.cfg.Name, StateDir: a.cfg.StateDir, RunDir: a.cfg.RunDir, Log: a.log, Drift: a.drift,
		NetNS:       func(workload string) string { return filepath.Join(resources.NetNSDir(a.cfg.RunDir), workload) },
		StartHelper: keeper.StartBeside,
	})
}

func (s apiServer) Passing(_ context.Context, q workerapi.PassingQuery) ([]routes.Transit, error) {
	return s.router.Transit(q.List, q.Forget)
}

func (s apiServer) Reset(_ context.Context, name string, connections []routes.Connection) error {
	if err := workload.ValidName("service", name); err != nil {
		return err
	}
	return routed.SocketsOf(s.router, name).Reset(connections)
}

func (s apiServer) Connected(_ context.Context, name string, connections []routes.Connection) (bool, error) {
	if err := workload.ValidName("service", name); err != nil {
		return false, err
	}
	return routed.SocketsOf(s.router, name).Connected(connections)
}

func (s apiServer) CheckRange(_ context.Context, n routes.Network) error {
	if err := n.Check(); err != nil {
		return err
	}
	return s.router.CheckRange(n)
}
