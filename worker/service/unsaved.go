package service

import (
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/records"
)

// keepLocked makes r the workload's record even if it cannot be saved, and retries that in the background. Until then
// the host promises nothing that rests on r: see mayStart. The caller holds the lock.
func (svc *Service) keepLocked(r records.Record) {
	err := svc.host.here.Store.Keep(r)
	if err == nil || svc.unsaved.Swap(true) {
		return
	}
	svc.host.here.Log.Error("a workload's state could not be saved; retrying", "workload", svc.Name, "error", err)
	svc.host.inBackground(func() {
		for saved := false; !saved && wait.Sleep(svc.host.ctx, retryEvery); { // there is no event to wait for
			_ = svc.withLock(svc.host.ctx, func() error {
				saved = svc.saveLocked() == nil
				svc.unsaved.Store(!saved)
				return nil
			})
		}
	})
}

// saveLocked returns nil once the service's record is on the disk. The caller holds the lock.
func (svc *Service) saveLocked() error {
	if _, is := svc.host.here.Store.Unsaved(svc.Name); !is {
		return nil
	}
	return svc.host.here.Store.Put(svc.Record())
}

// mayStart reports whether this worker, or the next one, may start r's ended workload without a new epoch.
func (svc *Service) mayStart(r records.Record) bool {
	onDisk, unsaved := svc.host.here.Store.Unsaved(svc.Name)
	return r.Armed(svc.host.boot) || svc.isUnconfirmed(r) || unsaved && onDisk.MayStart(svc.host.boot)
}

// isUnconfirmed reports whether only a disarming that mayBeArmed doubts keeps r's service from starting.
func (svc *Service) isUnconfirmed(r records.Record) bool {
	r.Service.MarkReturn()
	return svc.mayBeArmed.Load() && r.Armed(svc.host.boot)
}

// checkStaysDownLocked fails while its manager or the next worker might start a workload that this one has stopped. The
// caller holds the lock.
func (svc *Service) checkStaysDownLocked() error {
	if r := svc.Record(); svc.isUnconfirmed(r) {
		return errs.New(errs.Failed, "service %s has ended, but may start again until %s answers on its host", svc.Name, r.Service.Manager).
			WithNext("repeat the command when it does; drover show %s has its error", svc.Name)
	}
	err := svc.saveLocked()
	if onDisk, _ := svc.host.here.Store.Unsaved(svc.Name); err == nil || !onDisk.MayStart(svc.host.boot) {
		return nil
	}
	return errs.New(errs.Failed, "service %s has ended, but may start again until its host has saved that: %w", svc.Name, err).
		WithNext("make room in %s on that host, and repeat the command", svc.host.here.Store.Dir())
}

// isUnsaved reports whether keepLocked is still trying to save the record.
func (svc *Service) isUnsaved() bool { return svc.unsaved.Load() }
