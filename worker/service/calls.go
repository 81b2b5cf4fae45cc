package service

import (
	"cmp"
	"context"
	"io"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/files/volumes"
	"drover/worker/points"
	"drover/worker/tree"
)

// PointTracking makes a tracker of a tree's memory for PointsOf.
type PointTracking = Tracking

// The methods in this file pass each call on to the part that owns it.

var _ tree.Host = (*Host)(nil)

// Has calls [Registry.Has].
func (h *Host) Has(name string) bool { return h.registry.Has(name) }

// CheckArrival calls [Checker.Await] and [firewall.Book.Faults].
func (h *Host) CheckArrival(ctx context.Context, name string, within time.Duration) ([]reason.Reason, error) {
	faults := h.arrivals.Await(ctx, name, within)
	shut, err := h.access.Faults(ctx, name)
	return append(faults, shut...), err
}

// Workloads calls [Registry.List].
func (h *Host) Workloads(context.Context) ([]workload.Status, error) {
	all := h.registry.List()
	for i, st := range all {
		all[i].Jobs = h.attached.Jobs(st.Name)
		all[i].Closed = h.access.Closed(st.Name)
		h.projects.Describe(st)
	}
	return all, nil
}

// Get calls [Registry.Get].
func (h *Host) Get(_ context.Context, name string) (workload.Status, error) {
	st, err := h.registry.Get(name)
	st.Closed = h.access.Closed(name)
	h.projects.Describe(st)
	return st, err
}

// Brief calls [Registry.Brief].
func (h *Host) Brief(name string) workload.Status { return h.registry.Brief(name) }

// TreeEpoch returns the [records.Record.TreeEpoch] of a workload.
func (h *Host) TreeEpoch(name string) migration.Epoch { return h.here.Store.Get(name).TreeEpoch() }

// Stale calls [Registry.Stale].
func (h *Host) Stale(context.Context) (map[string][]string, error) { return h.registry.Stale(), nil }

// Rearm calls [attached.Controller.RearmJob] for a job, and otherwise [managerController.RearmLeftBehind].
func (h *Host) Rearm(ctx context.Context, req workerapi.RearmRequest) (out workerapi.Disarmed, err error) {
	if out, err = h.attached.RearmJob(ctx, supervisor.Systemd(req.Unit).Name, req.Confirm); out.Workload != "" {
		return out, err
	}
	if out, err = h.services.RearmLeftBehind(ctx, req); out.Rearmed && out.Workload != "" && req.Confirm {
		h.attached.Rearmed(ctx, out.Workload)
	}
	return out, err
}

// Data calls [managerController.LastChanges].
func (h *Host) Data(ctx context.Context, dirs []string) (all []workerapi.DataSeen, err error) {
	return h.services.LastChanges(ctx, dirs)
}

// Pin calls [attached.Controller.Protect] and [managerController.Pin].
func (h *Host) Pin(ctx context.Context, name string) error {
	return cmp.Or(h.attached.Protect(ctx, name), h.services.Pin(ctx, name)) // a refused job leaves no service unpinned
}

// Unprotected calls [attached.Controller.Unprotect] and [managerController.Unpin].
func (h *Host) Unprotected(ctx context.Context, name string) error {
	h.attached.Unprotect(ctx, name)
	return h.services.Unpin(ctx, name)
}

// Filled calls [Follower.AwaitFilled].
func (h *Host) Filled(name string) { h.follower.AwaitFilled(name) }

// OutlastLeased calls [Follower.OutlastLeased].
func (h *Host) OutlastLeased(ctx context.Context) { h.follower.OutlastLeased(ctx) }

// HoldOutput calls [Outputs.Hold].
func (h *Host) HoldOutput(ctx context.Context, name string, hold bool) error {
	return h.outputs.Hold(ctx, name, hold)
}

// HoldsOutput calls [Outputs.Holds].
func (h *Host) HoldsOutput(name string) bool { return h.outputs.Holds(name) }

// KeepNetwork calls [Repairer.Start].
func (h *Host) KeepNetwork(ctx context.Context) (stop func()) { return h.repairer.Start(ctx) }

// Mute calls [mute].
func (h *Host) Mute(link string, names []string) (io.Closer, error) {
	return mute(h.here, link, names)
}

// Start calls [Executor.Start].
func (h *Host) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	st, err := h.orders.Start(ctx, spec, epoch)
	return h.withJobs(ctx, st, err)
}

// Stop calls [Executor.Stop].
func (h *Host) Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error) {
	return h.orders.Stop(ctx, name, signal, grace)
}

// Remove calls [Executor.Remove].
func (h *Host) Remove(ctx context.Context, name string, force bool) error {
	return h.handBack(ctx, name, func() error { return h.orders.Remove(ctx, name, force) })
}

// Continue calls [Executor.Continue].
func (h *Host) Continue(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	defer h.servers.Update() // its clients may reach it again
	return h.orders.Continue(ctx, name, epoch)
}

// StartAgain calls [Executor.StartAgain].
func (h *Host) StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return h.orders.StartAgain(ctx, name, epoch)
}

// Restart calls [Executor.Restart].
func (h *Host) Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error) {
	return h.orders.Restart(ctx, name, grace)
}

// Update calls [Executor.Update].
func (h *Host) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	st, err := h.orders.Update(ctx, spec, epoch, grace)
	return h.withJobs(ctx, st, err)
}

// Release calls [Executor.Release].
func (h *Host) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	return h.handBack(ctx, name, func() error { return h.orders.Release(ctx, name, epoch) })
}

// Superseded calls [Fencer.Superseded].
func (h *Host) Superseded(ctx context.Context, name string, epoch migration.Epoch) error {
	return h.fencer.Superseded(ctx, name, epoch)
}

// Relinquish calls [Fencer.Relinquish].
func (h *Host) Relinquish(ctx context.Context, name string) error {
	defer h.attached.Update(ctx, name)
	return h.fencer.Relinquish(ctx, name)
}

// Withdraw calls [Fencer.Withdraw].
func (h *Host) Withdraw(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	return h.fencer.Withdraw(ctx, name, epoch)
}

// RemoveCopy calls [Fencer.RemoveCopy].
func (h *Host) RemoveCopy(ctx context.Context, name string, epoch migration.Epoch, keepFiles bool) error {
	return h.fencer.RemoveCopy(ctx, name, epoch, keepFiles)
}

// Find calls [Mover.Find].
func (h *Host) Find(ctx context.Context, id migration.ID) (tree.SourceTree, tree.Reservation, error) {
	return h.mover.Find(ctx, id)
}

// Parts calls [Mover.Parts].
func (h *Host) Parts(ctx context.Context) (all []tree.Part) { return h.mover.Parts(ctx) }

// Vacate calls [Mover.Vacate].
func (h *Host) Vacate(ctx context.Context, id migration.ID) error { return h.mover.Vacate(ctx, id) }

// Reclaimed calls [Mover.Reclaimed].
func (h *Host) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	return h.mover.Reclaimed(ctx, id, epoch)
}

// Resign calls [Mover.Resign].
func (h *Host) Resign(ctx context.Context, id migration.ID) error { return h.mover.Resign(ctx, id) }

// Remnants calls [Mover.Remnants].
func (h *Host) Remnants() tree.Remnants { return h.mover.Remnants() }

// Acquire calls [Mover.Acquire].
func (h *Host) Acquire(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	return h.mover.Acquire(ctx, name, epoch, id)
}

// Reserve calls [Mover.Reserve].
func (h *Host) Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, c *volumes.Common) (tree.Reservation, error) {
	return h.mover.Reserve(ctx, inv, epoch, id, c)
}

// MayMoveCold calls [Mover.MayMoveCold].
func (h *Host) MayMoveCold(ctx context.Context, w workload.Status) error {
	return h.mover.MayMoveCold(ctx, w)
}

// AcquireCold calls [Mover.AcquireCold].
func (h *Host) AcquireCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (tree.SourceTree, error) {
	return h.mover.AcquireCold(ctx, name, epoch, id)
}

// Checkpoint calls [Capturer.Checkpoint].
func (h *Host) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	return h.capturer.Checkpoint(ctx, name, dir, final)
}

// PointsOf calls [Capturer.PointsOf].
func (h *Host) PointsOf(ctx context.Context, name string, tracking PointTracking) (points.Taker, error) {
	return h.capturer.PointsOf(ctx, name, tracking)
}

// BetweenPoints calls [Capturer.BetweenPoints].
func (h *Host) BetweenPoints(ctx context.Context, name string) (done func(), err error) {
	return h.capturer.BetweenPoints(ctx, name)
}

// Restore calls [Restorer.Restore].
func (h *Host) Restore(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret) (workload.Status, error) {
	return h.restorer.Restore(ctx, name, dir, final, epoch, key)
}

// Resume calls [Restorer.Resume].
func (h *Host) Resume(ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret) (workload.Status, error) {
	return h.restorer.Resume(ctx, name, dir, final, epoch, key)
}

// StartOnFiles calls [Restorer.StartOnFiles].
func (h *Host) StartOnFiles(ctx context.Context, name string, req workerapi.FilesRequest) (workload.Status, error) {
	return h.restorer.StartOnFiles(ctx, name, req)
}
