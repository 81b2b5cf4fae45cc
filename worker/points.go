package worker

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/network/address"
	"drover/worker/points"
	"drover/worker/protection"
)

// openPoints opens the store for the restore points of other hosts.
func (a *Agent) openPoints() (err error) {
	if a.pointStore, err = points.OpenStore(filepath.Join(a.cfg.StateDir, "points"), a.log); err != nil {
		return err
	}
	a.backups.Dir = filepath.Join(a.cfg.StateDir, "backups")
	a.pointStore.Limit = a.cfg.PointsLimit
	a.pointStore.Host = a.cfg.Name
	a.pointStore.Credentials = a.cfg.OffsiteCredentials
	a.pointStore.KeepVerifying(cmp.Or(a.cfg.VerifyEvery, defaultVerifyEvery), cmp.Or(a.cfg.VerifyShare, defaultVerifyShare))
	return nil
}

// newGuard returns the guard that takes restore points. It may be called before the agent's other parts exist, because
// the guard uses them only once it is told to protect a workload.
func (a *Agent) newGuard() *protection.Guard {
	return protection.NewGuard(protection.GuardConfig{
		Host: a.cfg.Name, Log: a.log, Numbers: filepath.Join(a.cfg.StateDir, "point-number"),
		Taker: func(ctx context.Context, name string) (points.Taker, error) {
			return a.services.PointsOf(ctx, name)
		},
		Gone: func(name string) bool { return !a.services.Has(name) },
		Dial: a.dialPoints,
	})
}

// dialPoints opens a channel to a host that keeps restore points.
func (a *Agent) dialPoints(ctx context.Context, to workerapi.PointHost, t pki.Transfer) (net.Conn, error) {
	return a.dial(ctx, link.ChannelPoints, to.Peer, t, to.Permit)
}

// Protect implements workerapi.Calls.
func (a *Agent) Protect(ctx context.Context, name string, p workerapi.Protection) error {
	if err := a.services.HoldOutput(ctx, name, p.Hold != 0); err != nil {
		return err
	}
	if a.guard.Status(name) == nil { // points of earlier trees may exist already
		if err := a.services.Pin(ctx, name); err != nil {
			return err
		}
	}
	return a.guard.Protect(name, p)
}

// Unprotect implements workerapi.Calls.
func (a *Agent) Unprotect(ctx context.Context, name string) error {
	took := a.guard.Status(name) != nil || a.services.HoldsOutput(name) // only the latter outlasts a worker's restart
	if err := a.services.HoldOutput(ctx, name, false); err != nil {
		return err
	}
	if err := a.guard.Unprotect(ctx, name); err != nil || took { // its points are still kept, and can be recovered
		return err
	}
	return a.services.Unprotected(ctx, name)
}

// Points implements workerapi.Calls.
func (a *Agent) Points(_ context.Context, name string) ([]workerapi.Point, error) {
	return a.pointStore.WithTrials(name, a.pointStore.Points(name)), nil
}

// DropPoints implements workerapi.Calls.
func (a *Agent) DropPoints(ctx context.Context, name string) error {
	return a.pointStore.Drop(ctx, name)
}

// atOnce is how long Holder waits for another machine to answer for the address. The probe that Holder starts goes on,
// and the restore waits for its full result.
const atOnce = 20 * time.Millisecond

// Holder implements workerapi.Calls.
func (a *Agent) Holder(ctx context.Context, name string, at workerapi.Address) (string, error) {
	prefix, err := netip.ParsePrefix(at.Address)
	if err != nil {
		return "", errs.New(errs.Invalid, "the address of %s: %w", name, err)
	}
	if at.Network != "" {
		return address.Host{Router: a.router}.Of(workload.Spec{Name: name, Address: at.Address, Network: at.Network}).Holder(ctx)
	}
	who, err := a.addresses.Glance(ctx, at.Link, prefix, atOnce)
	if who == "" && err == nil {
		err = address.CanAsk(at.Link, prefix)
	}
	return who, err
}

// MovePoints implements workerapi.Calls.
func (a *Agent) MovePoints(ctx context.Context, name string, m workerapi.PointsMove) error {
	key := *cmp.Or(m.Key, new(keyring.Secret))
	return a.pointStore.Move(ctx, name, points.MoveConfig{Host: a.cfg.Name, Epoch: m.Epoch, To: m.To, Key: key, Copy: m.Copy, Only: m.Only, Dial: a.dialPoints})
}

// Workloads implements workerapi.Calls.
func (a *Agent) Workloads(ctx context.Context) ([]workload.Status, error) {
	all, err := a.workloadCalls.Workloads(ctx)
	for i := range all {
		all[i].Points = a.guard.Status(all[i].Name)
	}
	return all, err
}

// Restore implements workerapi.Calls. It keeps the restore point unchanged while it is in use.
func (a *Agent) Restore(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret,
) (st workload.Status, err error) {
	dir, release, err := a.withPoint(name, dir, key, func(at string, resume bool) (err error) {
		if key != nil { // it is a restore point
			if err := a.endFenced(ctx, name, epoch); err != nil {
				return err
			}
		}
		restore := a.workloadCalls.Restore
		if resume {
			restore = a.services.Resume
		}
		st, err = restore(ctx, name, at, final, epoch, key)
		return err
	})
	if err != nil {
		return st, err
	}
	go func() { // the filler may still be reading the point
		a.services.Filled(name)
		release()
		a.suspectUnfilled(name, dir)
	}()
	return st, nil
}

// Drill implements workerapi.Calls. Unless it is a trial, it first verifies the whole restore point, including data that the drill's probes
// would never read.
func (a *Agent) Drill(ctx context.Context, name string, req workerapi.DrillRequest) (workerapi.DrillReport, error) {
	if req.Trial {
		return a.pointStore.Try(ctx, name, req.Key, func(ctx context.Context, dir string) (workerapi.DrillReport, error) {
			req.Dir = dir
			return a.services.Drill(ctx, name, req)
		})
	}
	listed := req.Dir
	release, err := a.pointStore.With(listed, req.Key, func(at string) error {
		req.Dir = at
		if key, err := points.KeyFor(at, req.Key); err == nil { // else the restore says what is wrong
			return points.Check(ctx, at, key)
		}
		return nil
	})
	if workerapi.DamageIn(err) != "" {
		return workerapi.DrillReport{Workload: name, Host: a.cfg.Name, Began: time.Now().UTC(), Error: err.Error(), Next: errs.NextOf(err)}, nil
	}
	if err != nil {
		return workerapi.DrillReport{}, err
	}
	report, err := a.services.Drill(ctx, name, req)
	if req.ThenRehearsed && err == nil && report.Error == "" {
		a.pointStore.HandOver(listed, req.Dir, release)
	} else {
		release()
	}
	report.Host = a.cfg.Name
	return report, err
}
