package container

import (
	"context"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/output"
	"drover/worker/records"
)

// Log implements driver.Inspector. A unit removes its container when it stops, and then only the journal is left.
func (inspector) Log(r records.Record) (output.ForeignLog, error) {
	log, c := managerOf(r.Spec).Log, r.Place.Container
	if log == nil || c == nil {
		return nil, errs.New(errs.NotFound, "drover cannot read the log of %s", r.Spec.Name).WithNext("%s", r.Spec.WhereOutputIs("its host"))
	}
	return func(ctx context.Context, opts workerapi.LogOptions, got func(output.ForeignLine) error) error {
		err := log(c.ID)(ctx, opts, got)
		if manager.IsMissing(err) && r.Service.Unit != "" && len(opts.From) == 0 && !opts.Follow {
			return output.Journal(r.Service.Unit)(ctx, opts, got)
		}
		return err
	}, nil
}
