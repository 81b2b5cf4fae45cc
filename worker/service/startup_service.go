package service

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/internal/wait"
	"drover/worker/records"
	"drover/worker/resources"
)

// checkServiceLocked makes a record and its service agree again, because a worker may have died between changing the
// one and the other. It returns the record. The caller holds e's lock.
//
// If the manager does not answer, the check is repeated in the background, and the service counts as armed meanwhile.
// It is not rearmed: it was stopped, is being moved, or runs on another host.
func (rc *Reconciler) checkServiceLocked(ctx context.Context, e *Entry) records.Record {
	err := rc.agreeLocked(ctx, e)
	r := e.Record()
	if err != nil {
		rc.Log.Error("a service could not be disarmed; retrying", "workload", e.Name, "error", err)
		e.MayBeArmed.Store(true)
		e.SetTrouble("it is not known to be kept from starting: " + err.Error())
		rc.Registry.Go(func() { rc.repeatCheck(rc.Registry.Context(), e, r) })
	}
	return r
}

// repeatCheck calls agreeLocked until it succeeds, or until a start or another migration has taken over from was.
func (rc *Reconciler) repeatCheck(ctx context.Context, e *Entry, was records.Record) {
	for e.MayBeArmed.Load() && wait.Sleep(ctx, retryEvery) { // there is no event to wait for
		_ = e.WithLock(ctx, func() error { // it fails only if the worker ends
			r := e.Record()
			takenOver := !r.HasEnded() && (r.Epoch != was.Epoch || r.Migration != was.Migration)
			if takenOver || rc.agreeLocked(ctx, e) == nil {
				e.MayBeArmed.Store(false)
				e.SetTrouble("")
			}
			return nil
		})
	}
}

// agreeLocked is one attempt of checkServiceLocked.
func (rc *Reconciler) agreeLocked(ctx context.Context, e *Entry) error {
	r := e.Record()
	s := r.Service
	if s.Name == "" || !r.Listed() {
		return nil
	}
	switch do := r.Apply(rc.Registry.Boot, restart.ServiceInspected{HasPin: s.HasPin(), HasDropIn: s.HasDropIn()}); do {
	case restart.Save:
		e.KeepLocked(r)
	case restart.Disarm, restart.DisarmAndStop:
		ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
		defer cancel()
		if err := s.Disarm(ctx); err != nil || do == restart.Disarm {
			return err
		}
		if err := s.Stop(ctx); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}
