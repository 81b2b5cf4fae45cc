package service

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/records"
	"drover/worker/snapshot"
	"drover/worker/tree/cgroup"
)

// Unlike a move, a checkpoint needs no decision of the coordinators. If it fails or its worker dies, the tree always
// resumes, and undoing the dump is retried until it succeeds. The marker file of the dump (keeper.Client.Dumped) stays
// until then.

// Undo resumes a tree after an unfinished checkpoint. It calls then once the dump is cleaned up, now
// or later. undone is false if the final state had already been applied, and so remains. The caller may hold e's lock.
func (du *Dumper) Undo(ctx context.Context, e *Entry, then func(undone bool)) error {
	r := e.Record()
	if !du.Here.Keeper(e.Name).Dumped() {
		then(true)
		return nil
	}
	undone, err := du.undoOnceLocked(ctx, e)
	if err == nil {
		then(undone)
		return nil
	}
	err = errs.New(errs.KindOf(err), "the service may stand still; this is tried again: %w", err)
	e.SetTrouble(err.Error())
	du.Log.Error("a checkpoint could not be undone", "workload", e.Name, "error", err)
	du.Registry.Go(func() {
		du.retryUndo(e, r, then)
	})
	return err
}

// retryUndo retries for Undo until it succeeds or the tree exits.
func (du *Dumper) retryUndo(e *Entry, was records.Record, then func(undone bool)) {
	for {
		if !wait.Sleep(du.Registry.Context(), retryEvery) { // there is no event to wait for
			return
		}
		unlock, err := e.Lock(du.Registry.Context())
		if err != nil {
			return
		}
		r := e.Record()
		over := r.Pid != was.Pid || r.Birth != was.Birth || r.State != workload.Running && r.State != workload.Stopped || !du.Here.Keeper(e.Name).Dumped()
		if !over {
			undone, err := du.undoOnceLocked(du.Registry.Context(), e)
			if over = err == nil; over {
				then(undone)
			}
		}
		if over {
			e.SetTrouble("")
		}
		unlock()
		if over {
			return
		}
	}
}

// PrepareLocked makes e's tree ready for a dump, and returns its record. It cleans up an unfinished earlier dump, whose
// marker file a new one would overwrite. It also replaces an outdated keeper, if it can. It refuses a tree
// that is being moved; what names the caller's purpose in that error.
func (du *Dumper) PrepareLocked(ctx context.Context, e *Entry, what string) (records.Record, error) {
	if err := e.Record().MayChange(what); err != nil {
		return e.Record(), err
	}
	du.Here.ShrinkUDPBuffers(e.Name)
	if du.Here.Keeper(e.Name).Dumped() {
		if _, err := du.undoOnceLocked(ctx, e); err != nil {
			return e.Record(), err
		}
	}
	return e.Record(), du.Keepers.UpgradeLocked(ctx, e)
}

// undoOnceLocked makes one attempt to clean up an unfinished checkpoint. The caller holds e's lock.
func (du *Dumper) undoOnceLocked(ctx context.Context, e *Entry) (undone bool, err error) {
	r, k := e.Record(), du.Here.Keeper(e.Name)
	err = k.Undo(ctx, r.Tree())
	applied := errors.Is(err, engine.ErrDecided)
	if applied { // the final state was applied, but not recorded
		m, unsealed := snapshot.ManifestIn(k.Images())
		if unsealed != nil {
			m.Final = migration.Running // other final states are applied only after sealing
		}
		err = du.RecordFinalState(ctx, e, r, m.Final, m.KeepStopped)
	}
	if err != nil {
		return false, errs.New(errs.KindOf(err), "let service %s go on, whose last checkpoint has failed: %w", e.Name, err)
	}
	du.Log.Warn("a checkpoint was interrupted", "workload", e.Name, "goes on", !applied)
	return !applied, k.Forget(ctx)
}

// RecordFinalState records that a checkpoint has left the tree stopped or dead. It runs before the dump's marker file
// is removed, so it is repeated after a crash. A dead tree's exit is recorded by package follow.
func (du *Dumper) RecordFinalState(
	ctx context.Context, e *Entry, r records.Record, final migration.FinalState, stopped []int,
) error {
	switch final {
	case migration.Stopped:
		if err := du.RecordNetworkLock(&r); err != nil {
			return err
		}
		r.State, r.KeepStopped = workload.Stopped, stopped
		return du.Here.Store.Put(r)
	case migration.Dead:
		r = e.Record()
		r.Stopping = records.ByCheckpoint
		e.KeepLocked(r)
		if err := du.UnlockDead(ctx, du.Here.Keeper(e.Name), r); err != nil {
			return err
		}
		return cgroup.Group(r.Place.Cgroup).Kill(ctx)
	}
	return nil
}
