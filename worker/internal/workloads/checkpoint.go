package workloads

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/network/inflight"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
	"drover/worker/internal/tree/cgroup"
)

// Checkpoint writes a complete image of a tree into dir, with copies of its output and private volumes as of the same
// instant. If anything fails before the checkpoint is complete, the tree resumes.
func (h *Host) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	var report workerapi.CheckpointReport
	final, err := final.Resolve(migration.OpSnapshotDump)
	if err != nil {
		return report, err
	}
	e, err := h.known(name)
	if err != nil {
		return report, err
	}
	done, err := e.take(ctx)
	if err != nil {
		return report, err
	}
	defer done()
	r := h.record(e)
	if err := r.MayChange("checkpoint"); err != nil {
		return report, err
	}
	if r.State != workload.Running && r.State != workload.Stopped {
		return report, errs.New(errs.Conflict, "workload %s is %s: there is no tree to checkpoint", name, r.State).WithNext("see `drover show %s`", name)
	}
	if err := h.cfg.Fit(); err != nil {
		return report, errs.New(errs.KindOf(err), "checkpoint workload %s: %w", name, err)
	}
	if err := r.Spec.MayStayStopped(); err != nil && final == migration.Stopped {
		return report, err
	}
	if _, err = h.mayDump(ctx, e); err != nil {
		return report, err
	}
	if r, err = h.refresh(ctx, e); err != nil {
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
	if err := h.disarm(ctx, &r, final == migration.Dead); err != nil { // a watchdog would kill a paused tree
		return report, errors.Join(err, d.Clear())
	}
	report, err = h.checkpoint(ctx, e, r, d, final)
	if err != nil || final == migration.Running {
		r = h.record(e)
		r.Service.MarkReturn()
		if r.Service.Returns {
			err = errors.Join(err, h.store.Put(r))
			h.giveBack(e)
		}
	}
	return report, errs.Wrap(err, "checkpoint workload %s", name)
}

// checkpoint fills dir and closes it. If the final state is not applied, it resumes the tree and then clears dir.
func (h *Host) checkpoint(ctx context.Context, e *entry, r records.Record, dir *snapshot.Dir, final migration.FinalState) (workerapi.CheckpointReport, error) {
	report := workerapi.CheckpointReport{Dir: dir.Path(), Final: final}
	var hold engine.Hold
	var m snapshot.Manifest
	c, options, err := h.beginCheckpoint(ctx, e, dir)
	if err == nil {
		defer c.Close()
		hold, m, err = h.dumpCheckpoint(ctx, e, c, options, final)
	}
	// A tree that keeps running need not wait for the digests. Otherwise the checkpoint must be on disk first.
	if err == nil && final == migration.Running {
		report.Stats, err = snapshot.Commit(ctx, hold)
	}
	if err == nil {
		report.Digest, report.Bytes, err = c.Seal(ctx, m)
	}
	mayDie := false // the hold was lost, so the tree may be dead
	if err == nil && final != migration.Running {
		report.Stats, err = snapshot.Commit(ctx, hold)
		mayDie = final == migration.Dead && errors.Is(err, engine.ErrLost)
	}
	if err != nil {
		over := false
		err = errors.Join(err, h.resumeAfterCheckpoint(context.WithoutCancel(ctx), e, func(undone bool) {
			over = true
			if (!undone || mayDie) && final != migration.Running { // these images may be the only copy
				dir.Close()
			} else if err := dir.Clear(); err != nil {
				h.log.Warn("cannot clear a failed checkpoint", "workload", e.name, "error", err)
			}
		}))
		if !over { // it is cleared later, so note now which files are ours
			err = errors.Join(err, dir.Settle())
		}
		return report, err
	}
	defer dir.Close()
	err = h.afterCheckpoint(ctx, e, r, final, m.KeepStopped)
	if err == nil {
		err = h.here.Keeper(e.name).Forget(ctx)
	}
	if err != nil { // the final state was applied; retry recording it
		err = h.resumeAfterCheckpoint(context.WithoutCancel(ctx), e, func(bool) {})
	}
	return report, errors.Join(err, snapshot.CloseToOthers(dir))
}

// beginCheckpoint copies the running tree's files into dir, and returns the options for its dump.
func (h *Host) beginCheckpoint(ctx context.Context, e *entry, dir *snapshot.Dir) (c *snapshot.Checkpoint, options engine.Options, err error) {
	r, err := h.withFound(ctx, h.record(e))
	if errs.KindOf(err) == errs.Refused {
		h.log.Warn("a checkpoint holds only the workload's volumes", "workload", r.Spec.Name, "why", err)
	} else if err != nil {
		return nil, options, err
	}
	if options, err = h.dumpOptions(ctx, r); err != nil {
		return nil, options, err
	}
	s := h.subject(ctx, r)
	features, err := s.Engine.Probe(ctx)
	if err != nil {
		return nil, options, err
	}
	s.CRIU = features.Version
	c, err = snapshot.BeginCheckpoint(ctx, s, dir)
	return c, options, err
}

// dumpCheckpoint dumps the tree and returns its hold and manifest.
func (h *Host) dumpCheckpoint(
	ctx context.Context, e *entry, c *snapshot.Checkpoint, options engine.Options, final migration.FinalState,
) (hold engine.Hold, m snapshot.Manifest, err error) {
	gate := h.shut(c.Record, final == migration.Running || c.Record.Spec.Address == "", inflight.Bridged{})
	defer h.tasks.Go(gate.Open) // the frozen tree does not wait for it
	err = c.Retry(ctx, func() (err error) {
		if _, err = h.mayDump(ctx, e); err == nil {
			err = gate.Drain(ctx)
		}
		if err == nil {
			hold, m, err = c.Dump(ctx, options, final)
		}
		return err
	})
	return hold, m, err
}

// afterCheckpoint records the effect of the final state. It runs before the dump's note is removed, so it can be
// repeated after a crash. A dead tree's exit is recorded by follow.
func (h *Host) afterCheckpoint(ctx context.Context, e *entry, r records.Record, final migration.FinalState, stopped []int) error {
	switch final {
	case migration.Stopped:
		if err := h.recordNetworkLock(&r); err != nil {
			return err
		}
		r.State, r.KeepStopped = workload.Stopped, stopped
		return h.store.Put(r)
	case migration.Dead:
		r = h.record(e)
		r.Stopping = records.ByCheckpoint
		h.keep(e, r)
		if err := h.unlockDead(ctx, h.here.Keeper(e.name), r); err != nil {
			return err
		}
		return cgroup.Group(r.Place.Cgroup).Kill(ctx)
	}
	return nil
}
