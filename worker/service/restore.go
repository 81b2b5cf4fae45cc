package service

import (
	"cmp"
	"context"
	"slices"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/driver/container/manager"
	"drover/worker/files/local"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/snapshot"
)

// Restore restores a workload's tree and files from a checkpoint directory. Existing files in their place are set
// aside.
func (h *Host) Restore(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret,
) (workload.Status, error) {
	return h.restoreAs(ctx, name, dir, final, epoch, key, func(m *snapshot.Manifest) error { return m.IsOf(name, "checkpoint "+dir) })
}

// restoreAs is Restore with a hook, as, that checks or changes the manifest.
func (h *Host) restoreAs(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret, as func(*snapshot.Manifest) error,
) (workload.Status, error) {
	final, err := final.Resolve(migration.OpRestore)
	if err != nil {
		return workload.Status{}, err
	}
	if err := workload.ValidName("service", name); err != nil {
		return workload.Status{}, err
	}
	svc := h.service(name)
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	defer unlock()
	old := svc.Record()
	if err := old.NotOlder(epoch); err != nil {
		return workload.Status{}, err
	}
	if old.Alive() || old.State == records.Reserved {
		return svc.Status(), errs.New(errs.Conflict, "service %s is on this host, %s", name, old.State).
			WithNext("%s", old.State.HowToStop(name))
	}
	open := snapshot.Open
	if h.isTrial {
		open = snapshot.OpenForTrial
	}
	images, m, err := open(ctx, dir, key)
	if err != nil {
		return workload.Status{}, err
	}
	defer images.Close()
	if err := as(&m); err != nil {
		return workload.Status{}, err
	}
	if err := checkProcesses(m); err != nil {
		return workload.Status{}, err
	}
	if err := m.RestorableBy(h.cfg.features(ctx)); err != nil && !m.FilesOnly {
		return workload.Status{}, workerapi.Unrestorable(err)
	}
	if err := m.Spec.MayStayStopped(); err != nil && final == migration.Stopped {
		return workload.Status{}, err
	}
	if err := checkNotRunning(ctx, old); err != nil {
		return workload.Status{}, err
	}
	r := records.Record{
		Spec: m.Spec, Epoch: epoch, State: workload.Starting, Boot: h.boot, KeepStopped: m.KeepStopped, Options: m.Options, Service: old.ServiceFor(m.Spec),
	}
	if !m.Spec.Traits().Sandboxed && m.Setup.Container == nil && !m.FilesOnly {
		svc.planRestoredPids(&r, images.Pids())
	}
	if old.Listed() && old.TreeEpoch() >= m.Epoch { // this host has had the workload since, and has later start files and rules
		m.Attached = nil
		m.Local = nil
		m.Firewall = nil
	}
	attachedNotes, done := h.attached.Restore(ctx, r, m.Attached)
	defer done()
	stored := local.Stored{Outline: m.LocalOutline(), Links: m.Links, Open: images.OpenLocal}
	if h.isTrial {
		stored.Needs = images.Needs
	}
	localNotes, localDone, err := h.local.Restore(ctx, r, barrier.RestoreMemberOf(ctx).Names(), stored)
	defer localDone()
	if h.forDrill != nil {
		err = h.forDrill(ctx, stored)
	}
	if err != nil {
		return workload.Status{}, err
	}
	attachedNotes = append(attachedNotes, localNotes...)
	var installed resources.Undo
	defer installed.Run(ctx, h.log)
	if err := h.driver(r.Spec).Storer.Install(ctx, h.here, &r, &installed, images.Stored(m)); err != nil {
		return workload.Status{}, errs.Wrap(err, "restore service %s from %s", name, dir)
	}
	service := workerapi.Inventory{Unit: m.Unit, Boots: m.Boots, Cold: m.FilesOnly, Protected: m.Point || len(key) > 0 || r.Service.Pinned}
	if c := m.Setup.Container; c != nil {
		service.Container = &c.Needs
	}
	if err := h.driver(r.Spec).Target.ExpectService(ctx, h.here, &r, service); err != nil {
		return workload.Status{}, err
	}
	if err := mayStartAfresh(r); err != nil && m.FilesOnly {
		return workload.Status{}, err
	}
	disarmed := r.Service
	r.Service.Arrives = false
	r.Service.New = false // the driver sets these for a migration, and this is none
	if old.Listed() {     // if the restore fails, the ended workload must not start again on its old files
		disarmed.New = false
		if r.Service.Name != "" {
			old.Service = r.Service
		}
		if err := svc.retireLocked(ctx, &old, records.Relinquished); err != nil {
			return workload.Status{}, err
		}
	}
	if len(m.Copies) > 0 || old.Listed() {
		r.Restoring = &records.Restoring{Before: old}
	}
	if m.HasRoot() {
		r.Place.Root = h.here.Store.Root(name)
	}
	var notes []string
	var displaced string
	begin := func(ctx context.Context, r *records.Record, u *resources.Undo) (err error) {
		if err := svc.disarmIdleLocked(ctx, r); err != nil {
			return err
		}
		if err := h.access.Arrive(ctx, r.Spec, m.Firewall, nil); err != nil {
			return err
		}
		h.servers.Arrive(name, m.Servers, barrier.RestoreMemberOf(ctx).Names())
		x := snapshot.Restoration{Host: h.here, Driver: h.driver(r.Spec), From: images, Manifest: m, Lazy: m.Point && h.cfg.restoresLazily(ctx)}
		x.Set = barrier.RestoreMemberOf(ctx)
		if m.FilesOnly {
			err = svc.startAfresh(ctx, x, r, u)
		} else {
			err = x.Run(ctx, r, u, final)
		}
		notes = r.Notes
		displaced = r.Displaced
		if err != nil {
			x.Set.End(err) // before its files go
			return err
		}
		r.Restoring = nil
		r.Expected = records.Expected{IsDue: !h.here.Drill, Ports: m.Ports}
		r.Service.MarkReturn()
		return nil
	}
	svc.filling.Store(m.Point && !m.FilesOnly)
	if err := svc.replaceTreeLocked(ctx, old, r, begin); err != nil {
		svc.filling.Store(false)
		svc.putBackLocked(old, disarmed)
		err = errs.New(errs.KindOf(err), "restore service %s from %s: %w", name, dir, err)
		if old.Listed() && !m.Point { // a recovery has its own advice
			err = withDisplaced(err, displaced)
		}
		return workload.Status{}, err
	}
	installed.Keep()
	barrier.RestoreMemberOf(ctx).End(nil)
	svc.supervise()
	st := svc.Status()
	st.Notes = slices.Concat(notes, attachedNotes)
	return st, nil
}

// withDisplaced adds to the error of a restore that it has removed this host's container, if it has set its files aside.
func withDisplaced(err error, aside string) error {
	if aside == "" {
		return err
	}
	return errs.New(errs.KindOf(err), "%w", err).WithNext("%s; then repeat the restore, or create the container anew, since it was removed: %s",
		cmp.Or(errs.NextOf(err), "fix that"), manager.DisplacedNote+aside)
}

// Resume is Restore that also keeps the TCP connections. That is safe only for a workload whose output was held, so
// that its clients have received nothing newer than the restore point.
func (h *Host) Resume(
	ctx context.Context, name, dir string, final migration.FinalState, epoch migration.Epoch, key keyring.Secret,
) (workload.Status, error) {
	return h.restoreAs(ctx, name, dir, final, epoch, key, func(m *snapshot.Manifest) error {
		m.Options.ClosedTCP = false
		return m.IsOf(name, "restore point "+dir)
	})
}
