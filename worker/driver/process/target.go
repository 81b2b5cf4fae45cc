package process

import (
	"context"
	"os"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// Files implements driver.Inspector.
func (inspector) Files(h *resources.Host, r records.Record) files.List {
	list, pid := files.Volumes(r.Place.Volumes), r.Pid
	if r.State == records.Reserved || r.State == workload.Starting {
		pid = r.Place.Placeholder
	}
	if r.State == records.Reserved && r.Place.Wanted != nil {
		list = append(list, files.OutputDir(h.Store.Output(r.Spec.Name)))
	}
	return append(list, privateDirs(pid)...)
}

// Prepare implements driver.Target.
func (d target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	if r.Options.Seated && r.Service.Name == "" {
		return nil, errs.New(errs.Refused, "the service has a sandbox, and this host lacks the unit that makes it").WithNext("install the service here")
	}
	if r.Place.Wanted != nil {
		if err := os.MkdirAll(h.Store.Output(r.Spec.Name), 0o700); err != nil {
			return nil, err
		}
	}
	k, err := d.PlainTarget.Prepare(ctx, h, r)
	if err != nil || !r.Options.Seated {
		return k, err
	}
	return k, startPlaceholder(ctx, h, r)
}

// Remove implements driver.Lifecycle.
func (lifecycle) Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error {
	return h.TearDown(ctx, r.Spec, r.Place, fate, r.Service.Unseat)
}

// Arrive implements driver.Target.
func (target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return arrival{driver.PlainArrival{Host: h, Record: r}}
}

type arrival struct{ driver.PlainArrival }

func (a arrival) Recreate(ctx context.Context, _ *records.Record, _ *resources.Undo, from driver.Stored) error {
	if !a.Record.Options.Seated {
		return nil
	}
	return from.Fill(ctx, privateDirs(a.Record.Place.Placeholder))
}

func (a arrival) RestoreHooks() []hooks.Restore {
	r := a.Record
	all := append(a.PlainArrival.RestoreHooks(), driver.PidHooks(a.Host, &r)...)
	if r.Options.Seated {
		all = append(all, restoreIntoSandbox(r))
	}
	if r.Place.Wanted != nil {
		all = append(all, restorePrograms(a.Host, &r))
	}
	return all
}
