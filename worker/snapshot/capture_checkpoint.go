package snapshot

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/model/migration"
	"drover/worker/files"
	"drover/worker/files/programs"
	"drover/worker/points"
)

// Checkpoint captures a tree once, into a directory. CRIU writes all of its memory there during the freeze.
type Checkpoint struct {
	capture
}

// BeginCheckpoint copies the files of the running tree into dir, which is empty. The caller closes the result.
func BeginCheckpoint(ctx context.Context, s Subject, dir *Dir) (*Checkpoint, error) {
	c := &Checkpoint{capture: newCapture(s)}
	c.copies = dir
	err := CheckOutsideVolumes(s.Host, dir.Path(), s.Record)
	if err == nil {
		err = c.askManager(ctx)
	}
	if err == nil {
		err = c.sortLocal(ctx)
	}
	if list := c.list(); err == nil {
		if c.Local != nil {
			list = append(list, c.Local.Listed())
		}
		err = dir.makeCopies(ctx, list)
	}
	if err == nil {
		err = c.rounds(ctx, nil, 1)
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close frees what it needed to copy files. The directory stays open.
func (c *Checkpoint) Close() {
	c.sender.Close()
	c.whole.programs.Close()
}

// Seal completes a checkpoint after its Dump, whether or not the tree is still held. It returns the manifest's digest
// and the total size.
func (c *Checkpoint) Seal(ctx context.Context, m Manifest) (digest string, size int64, err error) {
	part := files.Programs
	if m.Spec.IsContainer() {
		part = files.Image
	}
	if err := c.copies.root.MkdirAll(points.CopyPath(part), 0o700); err != nil {
		return "", 0, err
	}
	if err := c.copies.updateCopies(ctx, func(out io.Writer) error { return c.complete(ctx, c.copies, &m, out) }); err != nil {
		return "", 0, err
	}
	return Seal(ctx, c.copies, m)
}

// Dump completes the checkpoint except for its seal, and returns while the tree is held. After an error the tree may be
// held too.
func (c *Checkpoint) Dump(ctx context.Context, options engine.Options, final migration.FinalState) (engine.Hold, Manifest, error) {
	m := c.describe(c.Record, options, final)
	if err := c.copies.dropImages(); err != nil {
		return nil, m, err
	}
	req := engine.DumpRequest{Tree: c.Record.Tree(), Options: m.Options, FinalState: final, Images: c.copies.File}
	hold, err := c.dump(ctx, req, func(time.Time) {})
	if err != nil {
		return nil, m, err
	}
	images, kept := files.Through(c.copies.File), c.Host.Store.Output(m.Spec.Name) // its path may lead elsewhere by now
	if err := image.MapReservations(images); err != nil {
		return nil, m, err
	}
	plan, err := programs.ReadPlan(kept)
	if plan != nil { // point the images at the copies of its programs
		err = plan.Rebind(images, kept, plan.Paths())
	}
	return hold, m, err
}
