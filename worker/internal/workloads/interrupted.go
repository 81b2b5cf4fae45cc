package workloads

import (
	"context"
	"errors"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
)

// A checkpoint has no verdict. If it fails or its worker dies, the tree always resumes, and undoing the dump is retried
// until it succeeds. The dump's note (keeper.Client.Dumped) stays until then.

// undoAgain is the pause between attempts.
const undoAgain = time.Second

// resumeAfterCheckpoint resumes a tree after an unfinished checkpoint. It calls then once the dump is cleaned up, now
// or later. undone is false if the final state had already been applied, and so remains. The caller may hold e's turn.
func (h *Host) resumeAfterCheckpoint(ctx context.Context, e *entry, then func(undone bool)) error {
	r := h.record(e)
	if !h.here.Keeper(e.name).Dumped() {
		then(true)
		return nil
	}
	undone, err := h.abandonCheckpoint(ctx, e)
	if err == nil {
		then(undone)
		return nil
	}
	err = errs.New(errs.KindOf(err), "the tree may stand still; this is tried again: %w", err)
	h.setTrouble(e, err.Error())
	h.log.Error("a checkpoint could not be undone", "workload", e.name, "error", err)
	h.tasks.Add(1)
	go func() {
		defer h.tasks.Done()
		h.retryResume(e, r, then)
	}()
	return err
}

// retryResume retries for resumeAfterCheckpoint until it succeeds or the tree exits.
func (h *Host) retryResume(e *entry, was records.Record, then func(undone bool)) {
	for {
		if !wait.Sleep(h.ctx, undoAgain) { // there is no event to wait for
			return
		}
		done, err := e.take(h.ctx)
		if err != nil {
			return
		}
		r := h.record(e)
		over := r.Pid != was.Pid || r.Birth != was.Birth || r.State != workload.Running && r.State != workload.Stopped || !h.here.Keeper(e.name).Dumped()
		if !over {
			undone, err := h.abandonCheckpoint(h.ctx, e)
			if over = err == nil; over {
				then(undone)
			}
		}
		if over {
			h.setTrouble(e, "")
		}
		done()
		if over {
			return
		}
	}
}

// mayDump cleans up an unfinished earlier dump, whose note a new one would overwrite, and fails if it cannot. It
// returns the current record.
func (h *Host) mayDump(ctx context.Context, e *entry) (records.Record, error) {
	if !h.here.Keeper(e.name).Dumped() {
		return h.record(e), h.renewKeeper(ctx, e)
	}
	_, err := h.abandonCheckpoint(ctx, e)
	return h.record(e), err
}

// abandonCheckpoint makes one attempt to clean up an unfinished checkpoint. The caller holds e's turn.
func (h *Host) abandonCheckpoint(ctx context.Context, e *entry) (undone bool, err error) {
	r, k := h.record(e), h.here.Keeper(e.name)
	err = k.Undo(ctx, r.Tree())
	stands := errors.Is(err, engine.ErrDecided)
	if stands { // the final state was applied, but not recorded
		m, unsealed := snapshot.ManifestIn(k.Images())
		if unsealed != nil {
			m.Final = migration.Running // other final states are applied only after sealing
		}
		err = h.afterCheckpoint(ctx, e, r, m.Final, m.KeepStopped)
	}
	if err != nil {
		return false, errs.New(errs.KindOf(err), "let workload %s go on, whose last checkpoint has failed: %w", e.name, err)
	}
	h.log.Warn("a checkpoint was interrupted", "workload", e.name, "goes on", !stands)
	return !stands, k.Forget(ctx)
}

// setTrouble sets the ongoing problem shown in the workload's status. "" clears it.
func (h *Host) setTrouble(e *entry, what string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case what == "":
		e.troubleSince = time.Time{}
	case e.trouble == "":
		e.troubleSince = time.Now().UTC()
	}
	e.trouble = what
}
