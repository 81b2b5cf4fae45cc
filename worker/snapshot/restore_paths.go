package snapshot

import (
	"context"
	"slices"

	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
	"drover/worker/records"
	"drover/worker/resources"
)

// BringFiles puts the files of a checkpoint in place, with the links by which the workload reaches them. Directories
// that hold the same files already are left as they are.
func (x Restoration) BringFiles(ctx context.Context, r *records.Record, u *resources.Undo) error {
	lacking, err := x.checkPaths(ctx, *r)
	if err != nil {
		return err
	}
	if err := x.bringCopies(ctx, r, u); err != nil {
		return err
	}
	made, err := resources.LinksOn(x.Host).Make(r, lacking, x.Manifest.Access)
	u.Add(func(context.Context) error {
		return resources.LinksOn(x.Host).TakeBack(func(l volumes.Link) bool { return slices.Contains(made, l.Path) })
	})
	resources.NoteData(&r.Place)
	return err
}

// checkPaths refuses a host on which the workload's data would be open to more users, or on which it would not find it.
// It returns the links that the host lacks.
func (x Restoration) checkPaths(ctx context.Context, r records.Record) ([]workerapi.VolumeLink, error) {
	if x.Host.Drill { // it has checked the original's paths, and has links in its own view of the host
		return nil, nil
	}
	if err := resources.CheckAccess(r.Spec, x.Manifest.Access, x.Set.Awaits); err != nil {
		return nil, err
	}
	return resources.LinksOn(x.Host).Check(ctx, r.Spec, x.Manifest.Links, x.Set.Names()...)
}
