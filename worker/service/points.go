package service

import (
	"cmp"
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/barrier"
	"drover/worker/files/volumes"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/restore"
	"drover/worker/snapshot"
)

// Taker takes one tree's restore points. It holds no lock between them; a migration first closes it through
// protection.Guard.Suspend.
type Taker struct {
	*snapshot.Points
	svc *Service
	// nextSearch is when the tree's directories are searched for again.
	nextSearch time.Time
	nextDoctor time.Time // see checkStillUndumpable
}

// PointsOf returns a Taker for a workload's restore points.
func (h *Host) PointsOf(ctx context.Context, name string) (points.Taker, error) {
	svc, err := h.listed(name)
	if err != nil {
		return nil, errors.Join(err, points.ErrOver)
	}
	r := svc.Record()
	if err := r.MayChange("take a point of"); err != nil {
		return nil, err
	}
	switch r.State {
	case workload.Running:
	case workload.Stopped:
		return nil, errs.New(errs.Conflict, "service %s is stopped: points are taken when it runs", name)
	default:
		return nil, errs.New(errs.Conflict, "service %s is %s: %w", name, r.State, points.ErrOver)
	}
	if err := h.cfg.Fit(); err != nil {
		return nil, err
	}
	if err := h.here.Keeper(name).MayDump(ctx, r.Watched()); err != nil {
		return nil, err
	}
	// No tracker can attach while a lazy restore is still filling in the tree's memory.
	_, _ = restore.FillerOf(h.here, name).Await(ctx, nil) // it fails if there is no filler
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := h.Pin(ctx, name); err != nil {
		return nil, err
	}
	if err := svc.withLock(ctx, func() (err error) { r, err = svc.refreshLocked(ctx); return err }); err != nil {
		return nil, err
	}
	if r, err = svc.withFound(ctx, r, true); err != nil {
		return nil, err
	}
	t := &Taker{svc: svc}
	if t.Points, err = svc.newPoints(ctx, r); err != nil {
		return nil, err
	}
	t.Sharers = t.sharers
	h.copied.Store(name, volumes.MemberOf(r.Spec, ""))
	return t, nil
}

// newPoints begins to track r's tree, or only its files if it cannot be dumped.
func (svc *Service) newPoints(ctx context.Context, r records.Record) (*snapshot.Points, error) {
	s := svc.subject(ctx, r)
	thawed := func(ctx context.Context) (context.Context, func()) { return svc.whileThawed(ctx) }
	why, err := svc.whyFilesOnly(ctx, r)
	if err != nil {
		return nil, err
	}
	if why != "" {
		return snapshot.NewFilePoints(s, why, thawed)
	}
	if _, err := svc.host.here.Spawn(ctx, r.Spec, r.Place); err != nil {
		return nil, err
	}
	tracker, err := svc.host.cfg.Tracker(ctx, "", s.Driver.Inspector.Trees(r)[0])
	if err != nil {
		return nil, errs.New(errs.KindOf(err), "track the memory of service %s: %w", svc.Name, err)
	}
	return snapshot.NewPoints(s, tracker, thawed)
}

// Close implements points.Taker.
func (t *Taker) Close() {
	t.Points.Close()
	t.svc.host.copied.Delete(t.svc.Name)
}

// Take implements points.Taker. with freezes the members of a set at one instant. If one tree's freeze has to be
// repeated, those of all are.
func (t *Taker) Take(ctx context.Context, out io.Writer, with *barrier.Party) (taken points.Taken, err error) {
	if err := t.svc.host.execs.Disconnect(ctx, t.svc.Name); err != nil {
		return taken, err
	}
	if err := t.checkStillUndumpable(ctx); err != nil {
		return taken, err
	}
	own := &turn{taker: t, with: with}
	defer own.end()
	if err := t.Begin(ctx, out, own.ready); err != nil || own.err != nil {
		return taken, cmp.Or(err, own.err)
	}
	var m snapshot.Manifest
	err = t.Retry(ctx, func() (err error) {
		with.Rest(ctx)
		taken, err = t.Freeze(ctx, with, &m)
		return err
	})
	t.noteFailure(err)
	own.end()
	if err == nil {
		err = t.Send(ctx, &m, out)
		taken.Stops, taken.Stopped = t.Stops()
		taken.Contents = m.Contents
		taken.Started = cmp.Or(t.Record.Began, t.Record.Started)
		taken.Contents.Memory = workload.Rebuilt(t.svc.Status().Memory())
	}
	if err == nil {
		err = t.checkFound(ctx)
	}
	return taken, err
}

// Freeze pauses the tree while the changes since the last round are spooled and CRIU dumps the remaining state. It sets
// m.
func (t *Taker) Freeze(ctx context.Context, with *barrier.Party, m *snapshot.Manifest) (taken points.Taken, err error) {
	svc := t.svc
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return taken, err
	}
	defer unlock()
	tellOthers := sync.OnceFunc(func() { with.Failed(err) })
	defer func() {
		if err != nil {
			tellOthers()
		}
	}()
	r, err := t.same(ctx)
	if err != nil {
		return taken, err
	}
	dir, err := t.NewDir()
	if err != nil {
		return taken, err
	}
	defer dir.Close()
	var options engine.Options
	if !t.FilesOnly() {
		options, err = t.svc.dumpOptions(ctx, r)
	}
	if err != nil {
		return taken, err
	}
	defer t.svc.host.execs.Pause(ctx, svc.Name)()
	resume, err := svc.pauseInputLocked(t.First(), &taken)
	if err != nil {
		return taken, err
	}
	defer func() { err = resume(err) }()
	var hold engine.Hold
	hold, *m, err = t.dumpWith(ctx, with, r, dir, options, &taken)
	var stats engine.Stats
	if err == nil {
		stats, err = snapshot.Commit(ctx, hold)
	}
	if err == nil {
		err = t.svc.host.here.Keeper(svc.Name).Forget(ctx)
	}
	if err != nil {
		tellOthers() // they may be paused, and must not wait until this tree has resumed
		return taken, errors.Join(err, svc.undoDump(context.WithoutCancel(ctx), func(bool) {}))
	}
	taken.Pause = stats.Frozen
	return taken, nil
}

// same returns the current record. It fails unless the taker's original tree is still running.
func (t *Taker) same(ctx context.Context) (records.Record, error) {
	r, err := t.svc.prepareDumpLocked(ctx, "take a point of")
	if err == nil && (r.State != workload.Running || r.Pid != t.Record.Pid || r.Birth != t.Record.Birth) {
		err = errs.New(errs.Conflict, "service %s is %s, or has been restarted meanwhile", r.Spec.Name, r.State)
	}
	if err == nil && !r.OutputHeld && isStopping(ctx, r) { // held output is released only by points, even in a shutdown
		err = errs.New(errs.Conflict, "service %s is shutting down, and would go on with that after a recovery", r.Spec.Name)
	}
	if err == nil {
		err = r.CheckNamed(t.Record.Spec.Named())
	}
	if err == nil {
		err = r.AddFound(t.Record.Spec.Found())
	}
	return r, err
}

// isStopping reports whether drover or the service manager has begun to end r's tree.
func isStopping(ctx context.Context, r records.Record) bool {
	if r.Stopping != "" || r.Service.Name == "" || r.Service.Disarmed {
		return r.Stopping != ""
	}
	now, err := r.Service.Now(ctx)
	return err == nil && (now.Ordered || now.Settling)
}

// errFrozen says why a restore point is not taken.
var errFrozen = errs.New(errs.Conflict, "the service is frozen: its lease has ended")

// whileThawed returns a context that ends with errFrozen once the tree is frozen because its failover lease has run
// out. A memory tracker would otherwise wait for each frozen thread in turn. Meanwhile the hosts that store the
// workload's points could not accept any from its next owner.
func (svc *Service) whileThawed(ctx context.Context) (context.Context, func()) {
	group := svc.Record().Place.Cgroup
	if _, leased := freezer.Left(group); !leased {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	check := func() {
		if freezer.Lapsed(group) || svc.Record().State == workload.Fenced {
			cancel(errFrozen)
		}
	}
	check()
	go func() {
		for wait.Sleep(ctx, 100*time.Millisecond) {
			check()
		}
	}()
	return ctx, func() { cancel(nil) }
}
