package agent

import (
	"context"
	"net"
	"path/filepath"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/keeper"
	"drover/worker/internal/leases"
	"drover/worker/internal/network"
)

// openLeases takes over the leases of this host's trees.
func (a *Agent) openLeases() (err error) {
	a.leases, err = leases.Open(leases.Config{
		Dir: a.leaseDir(), Boot: a.boot.Kernel, Watchdog: a.cfg.Watchdog, Log: a.log, Drift: a.drift,
		Tree: a.workloads.Brief, Fence: a.leaseFence, Ask: a.reach(a.pool).Leases, StartGuard: keeper.StartGuard,
	})
	return err
}

func (a *Agent) leaseDir() string { return filepath.Join(a.cfg.RunDir, "leases") }

// renewLeases renews leases in the background until stop is called. If the host is shutting down, stop first waits for
// the leased trees to end.
func (a *Agent) renewLeases(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		a.leases.Run(ctx)
	}()
	return func() {
		a.workloads.OutlastLeased(ctx)
		cancel()
		<-done
	}
}

// leaseFence returns the fence for a tree's lease. It refuses one that would keep this worker from renewing the lease.
func (a *Agent) leaseFence(st workload.Status) (network.TimedFence, error) {
	f, err := a.workloads.TimedFence(st)
	if err != nil || f.Link == "" {
		return f, err
	}
	for _, coordinator := range a.directory.Usual() {
		conn, err := net.DialTimeout("udp", coordinator, 200*time.Millisecond) // only looks the route up
		if err != nil {
			continue
		}
		from, _, _ := net.SplitHostPort(conn.LocalAddr().String())
		if conn.Close(); from == f.Address.String() {
			return f, errs.New(errs.Refused, "the worker reaches the coordinators from %s, the service's address", from)
		}
	}
	return f, nil
}

// endFenced kills a fenced tree of an older epoch, which would block a recovery on this host. The coordinators allow
// only automatic recoveries to get this far.
func (a *Agent) endFenced(ctx context.Context, name string, epoch migration.Epoch) error {
	if st := a.workloads.Brief(name); st.State != workload.Fenced || st.Epoch >= epoch {
		return nil
	}
	a.log.Warn("a fenced tree is ended: its workload is recovered here", "workload", name)
	_, err := a.workloads.Stop(ctx, name, int(syscall.SIGKILL), time.Millisecond)
	return err
}
