package service

import (
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/records"
)

// KeepLocked makes r the workload's record even if it cannot be saved, and retries that in the background. Until then
// the host promises nothing that rests on r: see mayStart. The caller holds e's lock.
func (e *Entry) KeepLocked(r records.Record) {
	err := e.reg.here.Store.Keep(r)
	if err == nil || e.unsaved.Swap(true) {
		return
	}
	e.reg.here.Log.Error("a workload's state could not be saved; retrying", "workload", e.Name, "error", err)
	e.reg.Go(func() {
		for saved := false; !saved && wait.Sleep(e.reg.Context(), retryEvery); { // there is no event to wait for
			_ = e.WithLock(e.reg.Context(), func() error {
				saved = e.saveLocked() == nil
				e.unsaved.Store(!saved)
				return nil
			})
		}
	})
}

// saveLocked returns nil once e's record is on the disk. The caller holds e's lock.
func (e *Entry) saveLocked() error {
	if _, is := e.reg.here.Store.Unsaved(e.Name); !is {
		return nil
	}
	return e.reg.here.Store.Put(e.Record())
}

// mayStart reports whether this worker, or the next one, may start r's ended workload without a new epoch.
func (e *Entry) mayStart(r records.Record) bool {
	onDisk, unsaved := e.reg.here.Store.Unsaved(e.Name)
	return r.Armed(e.reg.Boot) || e.isUnconfirmed(r) || unsaved && onDisk.MayStart(e.reg.Boot)
}

// isUnconfirmed reports whether only a disarming that MayBeArmed doubts keeps r's service from starting.
func (e *Entry) isUnconfirmed(r records.Record) bool {
	r.Service.MarkReturn()
	return e.MayBeArmed.Load() && r.Armed(e.reg.Boot)
}

// CheckStaysDownLocked fails while its manager or the next worker might start a workload that this one has stopped. The
// caller holds e's lock.
func (e *Entry) CheckStaysDownLocked() error {
	if r := e.Record(); e.isUnconfirmed(r) {
		return errs.New(errs.Failed, "service %s has ended, but may start again until %s answers on its host", e.Name, r.Service.Manager).
			WithNext("repeat the command when it does; drover show %s has its error", e.Name)
	}
	err := e.saveLocked()
	if onDisk, _ := e.reg.here.Store.Unsaved(e.Name); err == nil || !onDisk.MayStart(e.reg.Boot) {
		return nil
	}
	return errs.New(errs.Failed, "service %s has ended, but may start again until its host has saved that: %w", e.Name, err).
		WithNext("make room in %s on that host, and repeat the command", e.reg.here.Store.Dir())
}

// Unsaved reports whether KeepLocked is still trying to save the record.
func (e *Entry) Unsaved() bool { return e.unsaved.Load() }
