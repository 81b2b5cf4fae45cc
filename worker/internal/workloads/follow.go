package workloads

import (
	"context"
	"errors"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/files"
	"drover/worker/internal/keeper"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// follow waits for the end of e's tree and records it. A keeper that died is replaced by another one.
func (h *Host) follow(e *entry) {
	ended := make(chan struct{})
	h.mu.Lock()
	e.exit = ended
	h.mu.Unlock()
	r := h.record(e)
	pid, birth, moves := r.Pid, r.Birth, r.Migration != ""
	if !moves { // in a migration, the session watches the filler
		h.tasks.Go(func() { h.watchFilling(e) })
	}
	h.tasks.Add(1)
	go func() {
		defer h.tasks.Done()
		state, err := h.awaitEnd(h.ctx, e, pid, birth)
		if err != nil {
			return // Close was called
		}
		h.recordExit(e, pid, birth, state, ended)
	}()
}

// awaitEnd returns how the tree ended, or ctx's error.
func (h *Host) awaitEnd(ctx context.Context, e *entry, pid int, birth uint64) (keeper.State, error) {
	for {
		s, err := h.here.Keeper(e.name).Wait(ctx)
		switch {
		case ctx.Err() != nil:
			return s, ctx.Err()
		case err == nil && (s.Pid == pid || s.Birth == birth):
			return s, nil
		case err == nil:
			return keeper.State{Exited: true}, nil // the keeper has another tree by now
		}
		if r := h.record(e); r.Pid != pid || r.Birth != birth { // it was released
			return s, nil
		}
		if resources.GonePid(pid) || !resources.SameProcess(pid, birth) {
			s, err := keeper.ReadState(h.here.KeeperDir(e.name))
			if err == nil && s.Exited && s.Pid == pid {
				return s, nil
			}
			return keeper.State{Pid: pid, Exited: true, At: time.Now().UTC()}, nil
		}
		if !e.keeperYields.Swap(false) {
			h.log.Warn("a keeper has died: its tree gets another", "workload", e.name, "error", err)
		}
		if err := h.replaceKeeper(ctx, e, pid, birth); err != nil {
			h.log.Error("a tree has no keeper", "workload", e.name, "error", err)
			if !wait.Sleep(ctx, time.Second) { // there is no event to wait for
				return s, ctx.Err()
			}
		}
	}
}

// replaceKeeper starts another keeper for a tree that lives.
func (h *Host) replaceKeeper(ctx context.Context, e *entry, pid int, birth uint64) error {
	r := h.record(e)
	k, err := h.here.Spawn(ctx, r.Spec, r.Place)
	if err != nil {
		return err
	}
	return k.Watch(ctx, pid, birth)
}

// recordExit records a tree's exit and removes its host resources, except the output. It ignores a migration's source
// tree, which is expected to die.
func (h *Host) recordExit(e *entry, pid int, birth uint64, s keeper.State, ended chan struct{}) {
	defer close(ended)
	done, err := e.take(h.ctx)
	if err != nil {
		return
	}
	r := h.record(e)
	if r.Pid != pid || r.Birth != birth || !r.Alive() || (r.Migration != "" && r.Role == migration.Source) {
		done()
		return
	}
	h.ended(h.ctx, &r, s, false)
	r.Uncleared = true
	h.keep(e, r)
	e.filling.Store(false)
	h.stayDown(h.ctx, r)
	h.clear(h.ctx, e, r)
	st := h.status(e)
	done()
	h.giveBack(e)
	h.log.Info("workload ended", "workload", e.name, "cause", r.End.Cause, "code", r.ExitCode, "signal", r.Signal, "known", r.ExitKnown)
	if h.cfg.OnExit != nil {
		h.cfg.OnExit(st)
	}
}

// clear removes an exited tree's host resources and records that. The next worker retries after a failure.
func (h *Host) clear(ctx context.Context, e *entry, r records.Record) {
	if err := h.clearAfter(ctx, r); err != nil {
		h.log.Error("cannot clean up after an exited workload", "workload", e.name, "error", err)
		return
	}
	r.Uncleared = false
	h.keep(e, r)
}

// clearAfter removes the host resources of a tree whose root has exited. Surviving descendants of an adopted root are
// left running until the workload is removed.
func (h *Host) clearAfter(ctx context.Context, r records.Record) error {
	if r.LeaveCgroup(); r.AddressKept == h.boot {
		r.Spec.Address = ""
	}
	if r.Spec.Traits().Restarts && len(r.Pids()) > 0 {
		if err := h.here.EndKeeper(ctx, r.Spec.Name); err != nil {
			return err
		}
		return h.here.Disconnect(ctx, r.Spec)
	}
	return h.remove(ctx, r, resources.KeepFiles)
}

// reconcile updates a workload's record at worker start with what happened in the meantime.
func (h *Host) reconcile(ctx context.Context, e *entry) error {
	h.afterSoftReboot(ctx, e)
	r := h.checkService(ctx, e)
	defer h.giveBack(e)
	defer func() { _ = h.settleBoot(ctx, e) }() // before the first heartbeat; awaitNext retries
	switch {
	case r.HasEnded() && r.Uncleared && r.Boot == h.boot: // the last worker died before clear
		h.clear(ctx, e, r)
		return nil
	case r.State == records.Gone, r.State == workload.Exited, r.State == workload.Lost:
		return nil
	case r.Boot != h.boot && r.Restoring != nil:
		return h.undoRestore(ctx, e, r)
	case r.Boot != h.boot && r.State == records.Reserved:
		return h.forget(ctx, e, r, resources.MoveAway)
	case r.Boot != h.boot:
		r.Apply(h.boot, restart.LostInReboot{Now: time.Now().UTC(), Abandoned: r.IsAbandoned()})
		r.Pid = 0 // the rest stays, because its migration may still call Vacate
		h.log.Error("a workload was lost when its host went down", "workload", e.name)
		h.keep(e, r)
		return nil
	case r.State == workload.Starting:
		return h.reconcileStarting(ctx, e, r)
	case r.State == records.Reserved: // the recovered session asks its keeper
		return nil
	}
	if err := h.finishInterrupted(ctx, e, r); err != nil {
		return err
	}
	h.follow(e)
	return h.claimUnit(ctx, e)
}

// finishInterrupted deals with a checkpoint, restart or stop of r's tree during which the last worker died.
func (h *Host) finishInterrupted(ctx context.Context, e *entry, r records.Record) error {
	if (r.State == workload.Running || r.State == workload.Stopped) && h.here.Keeper(e.name).Dumped() {
		_ = h.resumeAfterCheckpoint(ctx, e, func(bool) {}) // leave the images for inspection
		return nil
	}
	switch r.Apply(h.boot, restart.WorkerRestarted{TreeLives: !resources.GonePid(r.Pid)}) {
	case restart.FinishRestart:
		h.tasks.Go(func() { _ = h.end(h.ctx, e, 0, 0, sameTree(r)) }) // it may have ended meanwhile
	case restart.Save:
		return h.store.Put(r)
	}
	return nil
}

// reconcileStarting resolves a start that a crash interrupted. A tree that was already started or restored is kept.
func (h *Host) reconcileStarting(ctx context.Context, e *entry, r records.Record) error {
	s, err := h.here.Keeper(e.name).State(ctx)
	if err == nil && s.Pid != 0 && !s.Exited {
		if err := h.letRun(ctx, r); !errors.Is(err, engine.ErrLost) {
			return errors.Join(err, h.keepStarted(e, r, s))
		}
	}
	if r.Restoring != nil {
		return h.undoRestore(ctx, e, r)
	}
	if !r.Spec.Traits().Sandboxed {
		return h.forgetAdopted(ctx, e, r)
	}
	if r.Place.Cgroup == "" && files.Exists(string(h.here.KeeperDir(e.name))) { // the first release recorded its place later
		r.Place.Cgroup = string(cgroup.For(h.here.Mount, r.Spec.Name))
	}
	return h.forget(ctx, e, r, resources.DropOutput)
}

// letRun releases a restored tree that a dead worker left held.
func (h *Host) letRun(ctx context.Context, r records.Record) error {
	k := h.here.Keeper(r.Spec.Name)
	hold, err := k.HoldOf(ctx, true)
	if err != nil || hold == nil {
		return err
	}
	if err := snapshot.CommitVouched(ctx, hold); err != nil {
		return err
	}
	return errors.Join(k.Forget(ctx), snapshot.Reach(ctx, h.here, r))
}

// keepStarted records a running tree whose worker died before recording it.
func (h *Host) keepStarted(e *entry, r records.Record, s keeper.State) (err error) {
	r.State, r.Pid, r.Birth, r.Restoring = workload.Running, s.Pid, s.Birth, nil
	r.Started, r.Began = time.Now().UTC(), time.Time{}
	r.Service.MarkReturn()
	if r.Place.Cgroup == "" { // the record was written before its place was known
		if r.Place, err = h.here.Plan(r.Spec, false, r.Place); err != nil {
			return err
		}
	}
	if err := h.store.Put(r); err != nil {
		return err
	}
	h.follow(e)
	return nil
}

// forgetAdopted abandons an interrupted adoption. The tree keeps running in its current cgroup.
func (h *Host) forgetAdopted(ctx context.Context, e *entry, r records.Record) error {
	if err := h.here.EndKeeper(ctx, e.name); err != nil {
		return err
	}
	return h.store.Put(r.Left(r.Epoch))
}

// forget removes everything of a workload except its epoch.
func (h *Host) forget(ctx context.Context, e *entry, r records.Record, fate resources.Fate) error {
	if r.HasEnded() {
		if r.LeaveCgroup(); r.AddressKept != h.boot && (!r.Uncleared || r.Boot != h.boot) {
			r.Spec.Address = "" // released when the tree exited, and possibly reused
		}
	}
	if fate == resources.DropOutput {
		if err := h.here.RetireRoot(r); err != nil {
			return err
		}
	}
	if err := h.remove(ctx, r, fate); err != nil {
		return errs.New(errs.KindOf(err), "forget workload %s: %w", e.name, err)
	}
	r.Service.Departs()
	err := h.store.Put(r.Left(r.Epoch))
	h.giveBack(e)
	return err
}
