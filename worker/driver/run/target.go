package run

import (
	"context"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/programs"
	"drover/worker/hooks"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// Expect implements driver.Target. It asks for the programs or the root that this host lacks.
func (target) Expect(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) (err error) {
	var wanted *workerapi.Wanted
	if h.Wants != nil {
		if wanted, err = h.Wants(ctx, inv); err != nil {
			return err
		}
	}
	if wanted != nil && wanted.Root {
		r.Place.Root = h.Store.Root(r.Spec.Name)
	}
	r.Place, err = h.Plan(r.Spec, true, r.Place)
	r.Place.Wanted = wanted
	return err
}

// Prepare implements driver.Target.
func (target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	return makePlace(ctx, h, r.Spec, &r.Place, true)
}

// Launch implements driver.Target.
func (target) Launch(ctx context.Context, h *resources.Host, r *records.Record) error {
	r.Place.Wanted = nil // its root is here by now
	if err := (lifecycle{}).CheckAgain(ctx, h, r); err != nil {
		return err
	}
	return start(ctx, h, r)
}

// Arrive implements driver.Target.
func (target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return arrival{driver.PlainArrival{Host: h, Record: r}}
}

type arrival struct{ driver.PlainArrival }

func (a arrival) Options() engine.Options {
	o, name := a.PlainArrival.Options(), a.Record.Spec.Name
	o.Root = a.Host.KeeperDir(name).Root()
	o.External = []string{"mnt[" + driver.OutputKey + "]:" + a.Host.Store.Output(name)}
	for i, v := range a.Record.Place.Mounted() {
		o.External = append(o.External, "mnt["+driver.VolumeKey(i)+"]:"+v.At())
	}
	o.External = append(o.External, a.StagedTmpfs()...)
	return o
}

func (a arrival) RestoreHooks() []hooks.Restore {
	return append(a.PlainArrival.RestoreHooks(), restoreHostMounts(a.Host, a.Record))
}

// restoreHostMounts returns the hook that adds the mounts which are not in the images: the host's file systems, and the
// copies of programs that have come with a migration.
func restoreHostMounts(h *resources.Host, r records.Record) hooks.Restore {
	var held mounts.HeldHostMounts
	return hooks.Restore{
		Name: hooks.HostMounts,
		Before: func(context.Context, *engine.RestoreRequest) error {
			paths, err := h.Sees(r.Spec)
			if err != nil {
				return err
			}
			if held, err = mounts.HoldHostMounts(paths); err != nil || !h.Drill {
				return err
			}
			if err = held.ReadOnly(); err != nil {
				held.Close()
			}
			return err
		},
		ImagesReady: func(req engine.RestoreRequest) error {
			if r.Place.Wanted == nil {
				return nil
			}
			dir := h.Store.Output(r.Spec.Name)
			plan, err := programs.ReadPlan(dir)
			if plan == nil {
				return err
			}
			return plan.Rebind(files.Through(req.Images), dir, r.Place.Covered)
		},
		After:   func(_ engine.RestoreRequest, hold engine.Hold) error { return held.MountFor(hold.Pid()) },
		Cleanup: func(error) { held.Close() },
	}
}
