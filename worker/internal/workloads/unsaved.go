package workloads

import (
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/internal/state/records"
)

// keep makes r the workload's record even if it cannot be saved, and retries that in the background. Until then the host
// promises nothing that rests on r: see mayStart. The caller holds e's turn.
func (h *Host) keep(e *entry, r records.Record) {
	err := h.store.Keep(r)
	if err == nil || e.unsaved.Swap(true) {
		return
	}
	h.log.Error("a workload's state could not be saved; retrying", "workload", e.name, "error", err)
	h.tasks.Go(func() {
		for saved := false; !saved && wait.Sleep(h.ctx, undoAgain); { // there is no event to wait for
			_ = e.with(h.ctx, func() error {
				saved = h.save(e) == nil
				e.unsaved.Store(!saved)
				return nil
			})
		}
	})
}

// save returns nil once e's record is on the disk. The caller holds e's turn.
func (h *Host) save(e *entry) error {
	if _, is := h.store.Unsaved(e.name); !is {
		return nil
	}
	return h.store.Put(h.record(e))
}

// mayStart reports whether this worker, or the next one, may start r's ended workload without a new epoch.
func (h *Host) mayStart(r records.Record) bool {
	onDisk, unsaved := h.store.Unsaved(r.Spec.Name)
	return r.Armed(h.boot) || unsaved && onDisk.MayStart(h.boot)
}

// staysDown fails while the next worker would start a workload that this one has stopped. The caller holds e's turn.
func (h *Host) staysDown(e *entry) error {
	err := h.save(e)
	if onDisk, _ := h.store.Unsaved(e.name); err == nil || !onDisk.MayStart(h.boot) {
		return nil
	}
	return errs.New(errs.Failed, "workload %s has ended, but may start again until its host has saved that: %w", e.name, err).
		WithNext("make room in %s on that host, and repeat the command", h.store.Dir())
}
