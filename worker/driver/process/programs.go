package process

import (
	"context"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/programs"
	"drover/worker/hooks"
	"drover/worker/records"
	"drover/worker/resources"
)

// drover does not capture an adopted tree's output, so its output directory is free to carry the executables and
// libraries that the target lacks. The restore opens them there, and then deletes them. The tree is left as after a
// package upgrade: it keeps the deleted files mapped, and its next start uses the host's own.

func expectPrograms(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) (err error) {
	if h.Wants == nil {
		return nil
	}
	if r.Place.Wanted, err = h.Wants(ctx, inv); err != nil || r.Place.Wanted == nil {
		return err
	}
	return programs.MayRunIn(h.Store.Dir(), "a program of the service")
}

// restorePrograms returns the hook that points the images at the programs which have come with the tree. r is a pointer
// because their path depends on whether driver.PidHooks has added a pid namespace.
func restorePrograms(h *resources.Host, r *records.Record) hooks.Restore {
	dir := h.Store.Output(r.Spec.Name)
	return hooks.Restore{
		Name: hooks.Programs,
		ImagesReady: func(req engine.RestoreRequest) error {
			plan, err := programs.ReadPlan(dir)
			if plan == nil {
				return err
			}
			return plan.Redirect(files.Through(req.Images), h.ForRestore(*r, dir))
		},
		After: func(engine.RestoreRequest, engine.Hold) error { return programs.Unlink(dir) },
	}
}
