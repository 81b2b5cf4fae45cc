package service

import (
	"context"
	"errors"

	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
)

// The service of a fenced tree must be disarmed, or its manager would replace the tree with a second copy: after a
// watchdog's timeout, for example. The coordinators send no more orders for such a tree, so the host itself repeats the
// disarming until it succeeds.

// isFencedButArmed reports whether r's tree is fenced, and its service is not known to be disarmed.
func isFencedButArmed(r records.Record) bool {
	return r.State == workload.Fenced && r.Service.Name != "" && (!r.Service.Disarmed || r.Service.Returns)
}

// disarmFencedLocked disarms the service of the service's fenced tree, also if the record cannot be saved. After a failure the
// guard tries again. The caller holds the lock.
func (svc *Service) disarmFencedLocked(ctx context.Context) error {
	r := svc.Record()
	err := svc.host.driver(r.Spec).Guard.Relinquish(r)
	if r.Service.Name == "" {
		return err
	}
	if !r.Service.Disarmed || !r.Service.Returns { // it counts as armed until all has succeeded
		r.Service.Disarmed = true
		r.Service.Returns = true
		r.Service.Ends = false
		svc.keepLocked(r)
	}
	svc.blockStarts(r)
	if err := errors.Join(err, r.Service.Disarm(ctx)); err != nil {
		return err
	}
	r.Service.Returns = false
	svc.keepLocked(r)
	return nil
}

// disarmFenced calls disarmFencedLocked if r needs it.
func (g *guard) disarmFenced(ctx context.Context, r records.Record) (err error) {
	if !isFencedButArmed(r) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	g.tryLocking(ctx, r.Spec.Name, func(svc *Service, r records.Record) {
		if isFencedButArmed(r) {
			err = svc.disarmFencedLocked(ctx)
		}
	})
	return err
}
