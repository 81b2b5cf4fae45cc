package workloads

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree"
)

// Restore restores a workload's tree and files from a checkpoint directory. Existing files in their place are set
// aside.
func (h *Host) Restore(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
) (workload.Status, error) {
	return h.restoreAs(ctx, name, dir, final, epoch, key, func(m *snapshot.Manifest) error { return m.IsOf(name, "checkpoint "+dir) })
}

// restoreAs is Restore with a hook, as, that checks or changes the manifest.
func (h *Host) restoreAs(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret, as func(*snapshot.Manifest) error,
) (workload.Status, error) {
	final, err := final.Resolve(migration.OpRestore)
	if err != nil {
		return workload.Status{}, err
	}
	if err := workload.ValidName("workload", name); err != nil {
		return workload.Status{}, err
	}
	e := h.entry(name)
	done, err := e.take(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer done()
	old := h.record(e)
	if err := old.NotOlder(epoch); err != nil {
		return workload.Status{}, err
	}
	if old.Alive() || old.State == records.Reserved {
		return h.status(e), errs.New(errs.Conflict, "workload %s is on this host, %s", name, old.State).WithNext("stop it with `drover stop %s`", name)
	}
	images, m, err := snapshot.Open(ctx, dir, key)
	if err != nil {
		return workload.Status{}, err
	}
	defer images.Close()
	if err := as(&m); err != nil {
		return workload.Status{}, err
	}
	if err := m.RestorableBy(h.cfg.features(ctx)); err != nil && !m.FilesOnly {
		return workload.Status{}, workerapi.Unrestorable(err)
	}
	if err := m.Spec.MayStayStopped(); err != nil && final == migration.Stopped {
		return workload.Status{}, err
	}
	if err := notRunning(ctx, old); err != nil {
		return workload.Status{}, err
	}
	r := records.Record{
		Spec: m.Spec, Epoch: epoch, State: workload.Starting, Boot: h.boot, KeepStopped: m.KeepStopped, Options: m.Options, Service: old.ServiceFor(m.Spec),
	}
	if !m.Spec.Traits().Sandboxed && m.Setup.Container == nil && !m.FilesOnly {
		h.planPids(&r, images.Pids())
	}
	var installed resources.Undo
	defer installed.Run(ctx, h.log)
	if err := drivers.For(r.Spec).Storer.Install(ctx, h.here, &r, &installed, images.Stored(m)); err != nil {
		return workload.Status{}, errs.Wrap(err, "restore workload %s from %s", name, dir)
	}
	service := workerapi.Inventory{Unit: m.Unit, Boots: m.Boots, Protected: m.Point || len(key) > 0 || r.Service.Pinned}
	if c := m.Setup.Container; c != nil {
		service.Container = &c.Needs
	}
	if err := drivers.For(r.Spec).Target.ExpectService(ctx, h.here, &r, service); err != nil {
		return workload.Status{}, err
	}
	if err := mayStartAfresh(r); err != nil && m.FilesOnly {
		return workload.Status{}, err
	}
	disarmed := r.Service
	r.Service.Arrives, r.Service.New = false, false // no migration will end
	if old.Listed() {                               // a restore that fails leaves it ended, at an epoch that its owner may not know
		if disarmed.New = false; r.Service.Name != "" {
			old.Service = r.Service
		}
		if err := h.retire(ctx, &old, records.ByCession); err != nil {
			return workload.Status{}, err
		}
	}
	if len(m.Copies) > 0 {
		r.Restoring = &records.Restoring{Before: old}
	}
	if m.HasRoot() {
		r.Place.Root = h.store.Root(name)
	}
	var notes []string
	begin := func(ctx context.Context, r *records.Record, u *resources.Undo) (err error) {
		if err := h.disarmIdle(ctx, r); err != nil {
			return err
		}
		x := snapshot.Restoration{Host: h.here, Driver: drivers.For(r.Spec), From: images, Manifest: m, Lazy: m.Point && h.cfg.restoresLazily(ctx)}
		if m.FilesOnly {
			err = h.startAfresh(ctx, x, r, u)
		} else {
			err = x.Run(ctx, r, u, final)
		}
		if err != nil {
			return err
		}
		notes, r.Restoring = r.Notes, nil
		r.Service.MarkReturn()
		return nil
	}
	e.filling.Store(m.Point && !m.FilesOnly)
	if err := h.replaceTree(ctx, e, old, r, begin); err != nil {
		e.filling.Store(false)
		return workload.Status{}, errs.New(errs.KindOf(err), "restore workload %s from %s: %w", name, dir, errors.Join(err, h.putBack(e, old, disarmed)))
	}
	installed.Keep()
	h.giveBack(e)
	st := h.status(e)
	st.Notes = slices.Concat(notes, h.reconfigured(ctx, m))
	return st, nil
}

// Resume restores a workload with its TCP connections, from a point that covers all output that was released.
func (h *Host) Resume(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key atrest.Secret,
) (workload.Status, error) {
	return h.restoreAs(ctx, name, dir, final, epoch, key, func(m *snapshot.Manifest) error {
		m.Options.ClosedTCP = false
		return m.IsOf(name, "restore point "+dir)
	})
}

// undoRestore undoes a restore whose worker has died.
func (h *Host) undoRestore(ctx context.Context, e *entry, r records.Record) error {
	if r.Boot != h.boot {
		r.Spec.Address = "" // released by the reboot, and possibly reused
	}
	if err := errors.Join(h.remove(ctx, r, resources.KeepFiles), snapshot.TakeFilesBack(h.here, r)); err != nil {
		return errs.New(errs.KindOf(err), "undo the restore of workload %s: %w", e.name, err)
	}
	h.log.Warn("a restore was interrupted: the workload's files are as before", "workload", e.name)
	return h.store.Put(r.Restoring.Before)
}

// watchFilling shows a stalled filler in the workload's status, until filling ends. Unlike in a migration the tree is
// not killed: there is no source to reclaim, and the filler continues when the restore point's disk responds.
func (h *Host) watchFilling(e *entry) {
	ails := false
	err := snapshot.FillerOf(h.here, e.name).Await(h.ctx, snapshot.LookRunning, func(f tree.Filling, still time.Duration) (bool, error) {
		switch stands := still >= tree.StillFor; {
		case stands && !ails:
			what := snapshot.StandsStill(f, still)
			h.log.Error("a restored tree does not get its memory", "workload", e.name, "error", what)
			h.setTrouble(e, what+fmt.Sprintf("; see the disk that has its restore point, or begin again: `drover stop %s`, `drover recover %s`", e.name, e.name))
		case !stands && ails:
			h.setTrouble(e, "")
		default:
			return false, nil
		}
		ails = !ails
		return false, nil
	})
	if ails {
		h.setTrouble(e, "")
	}
	if err == nil || errs.KindOf(err) != errs.Failed { // else the tree is about to end
		e.filling.Store(false)
	}
}

// Filled waits until a restored workload's filler has finished or failed. Until then its restore point must not change.
func (h *Host) Filled(name string) {
	_ = snapshot.FillerOf(h.here, name).Filled(h.ctx) // the keeper kills the tree if the filler fails
}
