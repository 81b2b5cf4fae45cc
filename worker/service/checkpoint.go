package service

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/snapshot"
)

// Checkpoint writes a complete image of a tree into dir, with copies of its output and private volumes as of the same
// instant. If anything fails before the checkpoint is complete, the tree resumes.
func (h *Host) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	var report workerapi.CheckpointReport
	final, err := final.Resolve(migration.OpSnapshotDump)
	if err != nil {
		return report, err
	}
	svc, err := h.listed(name)
	if err != nil {
		return report, err
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return report, err
	}
	defer unlock()
	r := svc.Record()
	if err := r.MayChange("checkpoint"); err != nil {
		return report, err
	}
	if r.State != workload.Running && r.State != workload.Stopped {
		return report, errs.New(errs.Conflict, "service %s is %s: there are no processes to checkpoint", name, r.State).
			WithNext("see `drover show %s`", name)
	}
	if err := h.cfg.Fit(); err != nil {
		return report, errs.New(errs.KindOf(err), "checkpoint service %s: %w", name, err)
	}
	if err := h.here.Keeper(name).MayDump(ctx, r.Watched()); err != nil {
		return report, err
	}
	if err := r.Spec.MayStayStopped(); err != nil && final == migration.Stopped {
		return report, err
	}
	if _, err = svc.prepareDumpLocked(ctx, "checkpoint"); err != nil {
		return report, err
	}
	if r, err = svc.refreshLocked(ctx); err != nil {
		return report, err
	}
	if err := snapshot.CheckOutsideVolumes(h.here, dir, r); err != nil {
		return report, err
	}
	resumeExecs, err := h.quietExecs(ctx, name, final)
	if err != nil {
		return report, err
	}
	defer resumeExecs()
	d, err := snapshot.NewDir(dir)
	if err != nil {
		return report, err
	}
	if err := svc.disarmLocked(ctx, &r, final == migration.Dead); err != nil { // a watchdog would kill a paused tree
		return report, errors.Join(err, d.Clear())
	}
	report, err = svc.writeCheckpoint(ctx, r, d, final)
	if err != nil || final == migration.Running {
		r = svc.Record()
		r.Service.MarkReturn()
		if r.Service.Returns {
			svc.keepLocked(r)
			svc.supervise()
		}
	}
	return report, errs.Wrap(err, "checkpoint service %s", name)
}

// writeCheckpoint fills dir, applies the final state (the tree runs on, stays stopped or is killed) and closes dir. If it
// fails before the final state is applied, it resumes the tree and then clears dir.
func (svc *Service) writeCheckpoint(
	ctx context.Context, r records.Record, dir *snapshot.Dir, final migration.FinalState,
) (workerapi.CheckpointReport, error) {
	report := workerapi.CheckpointReport{Dir: dir.Path(), Final: final}
	var hold engine.Hold
	var m snapshot.Manifest
	var releaseChecks func()
	c, options, err := svc.beginCheckpoint(ctx, dir)
	if err == nil {
		defer c.Close()
		releaseChecks = c.Driver.Inspector.HoldChecks(ctx, svc.host.log, r.Spec, r.Place.Cgroup)
		defer releaseChecks()
		hold, m, err = svc.dumpCheckpoint(ctx, c, options, final)
	}
	// A tree that keeps running need not wait for the digests. Otherwise the checkpoint must be on disk first.
	if err == nil && final == migration.Running {
		report.Stats, err = snapshot.Commit(ctx, hold)
		releaseChecks()
	}
	if err == nil {
		report.Digest, report.Bytes, err = c.Seal(ctx, m)
	}
	mayDie := false // CRIU's answer to the commit was lost, so the tree may be dead
	if err == nil && final != migration.Running {
		report.Stats, err = snapshot.Commit(ctx, hold)
		mayDie = final == migration.Dead && errors.Is(err, engine.ErrLost)
	}
	if err != nil {
		over := false
		err = errors.Join(err, svc.undoDump(context.WithoutCancel(ctx), func(undone bool) {
			over = true
			if (!undone || mayDie) && final != migration.Running { // these images may be the only copy
				dir.Close()
			} else if err := dir.Clear(); err != nil {
				svc.host.log.Warn("cannot clear a failed checkpoint", "workload", svc.Name, "error", err)
			}
		}))
		if !over { // it is cleared later, so note now which files are ours
			err = errors.Join(err, dir.Settle())
		}
		return report, err
	}
	defer dir.Close()
	err = svc.recordFinalState(ctx, r, final, m.KeepStopped)
	if err == nil {
		err = svc.host.here.Keeper(svc.Name).Forget(ctx)
	}
	if err != nil { // the final state was applied; retry recording it
		err = svc.undoDump(context.WithoutCancel(ctx), func(bool) {})
	}
	return report, errors.Join(err, snapshot.CloseToOthers(dir))
}

// beginCheckpoint is the first step of Checkpoint. It copies the running tree's files into dir, and returns the options
// for its dump. The caller holds the lock.
func (svc *Service) beginCheckpoint(
	ctx context.Context, dir *snapshot.Dir,
) (c *snapshot.Checkpoint, options engine.Options, err error) {
	r, err := svc.withFound(ctx, svc.Record(), false)
	if err != nil {
		return nil, options, err
	}
	if options, err = svc.dumpOptions(ctx, r); err != nil {
		return nil, options, err
	}
	s := svc.subject(ctx, r, dir.Path())
	features, err := s.Engine.Probe(ctx)
	if err != nil {
		return nil, options, err
	}
	s.CRIU = features.Version
	c, err = snapshot.BeginCheckpoint(ctx, s, dir)
	return c, options, err
}

// dumpCheckpoint is the second step of Checkpoint. It dumps the tree, which stays frozen until the caller commits or
// aborts the hold. The caller holds the lock.
func (svc *Service) dumpCheckpoint(
	ctx context.Context, c *snapshot.Checkpoint, options engine.Options, final migration.FinalState,
) (hold engine.Hold, m snapshot.Manifest, err error) {
	gate := svc.shutGate(c.Record, final == migration.Running || c.Record.Spec.Address == "", sockets.Bridged{})
	defer svc.host.inBackground(gate.Open) // the frozen tree does not wait for it
	err = c.Retry(ctx, func() (err error) {
		if _, err = svc.prepareDumpLocked(ctx, "checkpoint"); err == nil {
			err = gate.Drain(ctx)
		}
		if err == nil {
			hold, m, err = c.Dump(ctx, options, final)
		}
		return err
	})
	return hold, m, err
}

// quietExecs keeps the commands that `drover exec` runs in a workload from disturbing its checkpoint, until done is
// called. It pauses them if the tree is to go on, and otherwise ends them.
func (h *Host) quietExecs(ctx context.Context, name string, final migration.FinalState) (done func(), err error) {
	if final != migration.Running {
		return h.execs.Block(ctx, name, errs.New(errs.Conflict, "the command was ended: a checkpoint leaves service %s %s", name, final))
	}
	if err := h.execs.Disconnect(ctx, name); err != nil {
		return nil, err
	}
	return h.execs.Pause(ctx, name), nil
}
