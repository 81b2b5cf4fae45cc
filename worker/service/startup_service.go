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
// one and the other. It returns the record. The caller holds the lock.
//
// If the manager does not answer, the check is repeated in the background, and the service counts as armed meanwhile.
// It is not rearmed: it was stopped, is being moved, or runs on another host.
func (svc *Service) checkServiceLocked(ctx context.Context) records.Record {
	err := svc.agreeLocked(ctx)
	r := svc.Record()
	if err != nil {
		svc.host.log.Error("a service could not be disarmed; retrying", "workload", svc.Name, "error", err)
		svc.mayBeArmed.Store(true)
		svc.setTrouble("it is not known to be kept from starting: " + err.Error())
		svc.host.inBackground(func() { svc.repeatCheck(svc.host.ctx, r) })
	}
	return r
}

// repeatCheck calls agreeLocked until it succeeds, or until a start or another migration has taken over from was.
func (svc *Service) repeatCheck(ctx context.Context, was records.Record) {
	for svc.mayBeArmed.Load() && wait.Sleep(ctx, retryEvery) { // there is no event to wait for
		_ = svc.withLock(ctx, func() error { // it fails only if the worker ends
			r := svc.Record()
			takenOver := !r.HasEnded() && (r.Epoch != was.Epoch || r.Migration != was.Migration)
			if takenOver || svc.agreeLocked(ctx) == nil {
				svc.mayBeArmed.Store(false)
				svc.setTrouble("")
			}
			return nil
		})
	}
}

// agreeLocked is one attempt of checkServiceLocked.
func (svc *Service) agreeLocked(ctx context.Context) error {
	r := svc.Record()
	s := r.Service
	if s.Name == "" || !r.Listed() {
		return nil
	}
	switch do := r.Apply(svc.host.boot, restart.ServiceInspected{HasPin: s.HasPin(), HasDropIn: s.HasDropIn()}); do {
	case restart.Save:
		svc.keepLocked(r)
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
