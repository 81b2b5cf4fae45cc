package snapshot

import (
	"context"
	"errors"
	"io"
	"slices"

	"drover/internal/errs"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/host/mounts"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/resources"
)

// CheckOutsideVolumes refuses a checkpoint directory inside one of the workload's own. It would be copied into itself,
// and set aside by its own restore.
func CheckOutsideVolumes(h *resources.Host, dir string, r records.Record) error {
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	own := []string{h.Store.Output(r.Spec.Name), h.Store.Root(r.Spec.Name)}
	for _, v := range r.Spec.Volumes {
		if !v.Shared {
			own = append(own, v.Host)
		}
	}
	for _, path := range own {
		if leadsTo(table, mounts.Resolve(path), mounts.Resolve(dir)) {
			return errs.New(errs.Refused, "checkpoint directory %s lies in %s, whose files belong to the service and to the checkpoint", dir, path).
				WithNext("choose a directory outside the service's volumes")
		}
	}
	return nil
}

// leadsTo reports whether a walk of top reaches dir, through any mount.
func leadsTo(table mounts.Table, top, dir string) bool {
	place, known := table.Place(dir)
	tops := []string{top}
	for _, m := range table.Under(top) {
		tops = append(tops, m.Mountpoint)
	}
	return mounts.Below(top, dir) || slices.ContainsFunc(tops, func(top string) bool {
		at, ok := table.Place(top)
		return known && ok && at.Holds(place)
	})
}

// makeCopies makes the directories for the copies of a workload's files. It refuses if there is no room for them.
func (d *Dir) makeCopies(ctx context.Context, list files.List) error {
	all, err := list.Open()
	defer files.CloseAll(all)
	if err != nil || len(all) == 0 {
		return err
	}
	need := int64(0)
	for _, v := range all {
		size, err := mirror.Size(ctx, v)
		if err != nil {
			return err
		}
		need += size
	}
	free, err := files.FreeAt(d.Path())
	if err != nil {
		return err
	}
	if need > free {
		return errs.New(errs.Refused, "its files need %s, and %s has %s free", files.Megabytes(need), d.Path(), files.Megabytes(free)).
			WithNext("free some there, or choose a --dir on another disk")
	}
	if err := d.root.Mkdir(points.Files, 0o700); err != nil {
		return err
	}
	for _, v := range all {
		if err := d.root.Mkdir(points.CopyPath(v.Number), 0o700); err != nil {
			return err
		}
	}
	return nil
}

// updateCopies applies to them the pass that send writes.
func (d *Dir) updateCopies(ctx context.Context, send func(io.Writer) error) error {
	err := files.Pipe(send, func(in io.Reader) error {
		return mirror.Apply(ctx, in, func(v mirror.Copy) (mirror.Volume, error) {
			dir, err := d.openCopy(v.Number)
			return mirror.Volume{Dir: dir, Skip: files.Nothing}, err
		})
	})
	return errs.Wrap(err, "copy its files")
}

// dropImages removes what a failed dump has written, and keeps the copies.
func (d *Dir) dropImages() error {
	entries, err := d.entries()
	for _, e := range entries {
		if e.Name() != points.Files {
			err = errors.Join(err, d.root.Remove(e.Name()))
		}
	}
	return err
}
