package worker

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/leases"
	"drover/worker/network"
)

// promisesChannel is the type of the channel on which a worker asks another for promises.
const promisesChannel = "drover-promises"

// openLeases takes over the leases of this host's trees, and the revocations of other hosts' leases.
func (a *Agent) openLeases() (err error) {
	identity := ssh.FingerprintSHA256(a.cfg.Identity.Signer.PublicKey())
	if a.guarantor, err = leases.OpenGuarantor(filepath.Join(a.cfg.StateDir, "revoked-leases.json"), identity, a.guarantees); err != nil {
		return err
	}
	a.leases, err = leases.Open(leases.Config{
		Dir: a.leaseDir(), Boot: a.boot.Kernel, Watchdog: a.cfg.Watchdog, Log: a.log, Drift: a.drift,
		Tree: a.services.Brief, Fence: a.leaseFence, Ask: a.reach(a.pool).Leases, StartGuard: keeper.StartGuard,
		Dial: func(ctx context.Context, host, address string) (net.Conn, error) {
			return a.pool.Open(ctx, address, pki.Worker(host).String(), promisesChannel)
		},
	})
	return err
}

// guarantees reports whether this host stores restore points of a workload, and none of a later tree than that of
// epoch. Later trees that have sent it no point are the leader's to tell of; see leases.Guarantor.RevokeBefore.
func (a *Agent) guarantees(name string, epoch migration.Epoch) bool {
	stored := a.pointStore.Points(name)
	return len(stored) > 0 && !slices.ContainsFunc(stored, func(p workerapi.Point) bool { return p.Epoch > epoch })
}

// servePromises answers other workers' requests for promises, until ctx is done.
func (a *Agent) servePromises(ctx context.Context, l net.Listener) error {
	context.AfterFunc(ctx, func() { l.Close() })
	for {
		conn, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer conn.Close()
			from, _ := link.PeerOf(conn) // the listener admits only workers
			if err := a.guarantor.Serve(from.Name, conn); err != nil {
				a.log.Debug("a request for promises has failed", "from", from.Name, "error", err)
			}
		}()
	}
}

// RevokeLease implements workerapi.Calls.
func (s apiServer) RevokeLease(_ context.Context, name string, r lease.Revocation) (time.Duration, error) {
	return s.guarantor.Revoke(name, r)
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
		a.services.OutlastLeased(ctx)
		cancel()
		<-done
	}
}

// leaseFence returns the fence for a tree's lease. It refuses one that would keep this worker from renewing the lease.
func (a *Agent) leaseFence(st workload.Status) (network.TimedFence, error) {
	f, err := a.services.TimedFence(st)
	if err != nil || f.Link == "" {
		return f, err
	}
	for _, coordinator := range a.directory.Usual() {
		conn, err := net.DialTimeout("udp", coordinator, 200*time.Millisecond) // only looks the route up
		if err != nil {
			continue
		}
		from, _, _ := net.SplitHostPort(conn.LocalAddr().String())
		conn.Close()
		if from == f.Address.String() {
			return f, errs.New(errs.Refused, "the worker reaches the coordinators from %s, the service's address", from)
		}
	}
	return f, nil
}

// endFenced kills a fenced tree of an older epoch, which would block a recovery on this host. The coordinators allow
// only automatic recoveries to get this far.
func (a *Agent) endFenced(ctx context.Context, name string, epoch migration.Epoch) error {
	if st := a.services.Brief(name); st.State != workload.Fenced || st.Epoch >= epoch {
		return nil
	}
	a.log.Warn("a fenced tree is ended: its workload is recovered here", "workload", name)
	_, err := a.services.Stop(ctx, name, int(syscall.SIGKILL), time.Millisecond)
	return err
}
