package service

import (
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/records"
)

// mayOwn refuses an order unless it is up to date, this host owns the workload, and no move or start is under way. what
// names the order in the error.
func mayOwn(r records.Record, epoch migration.Epoch, what string) error {
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if !r.Listed() || r.State == workload.Fenced {
		return errs.New(errs.Conflict, "cannot %s service %s: it is %s on this host", what, r.Spec.Name, r.State).
			WithNext("drover show %s", r.Spec.Name)
	}
	return r.MayChange(what)
}
