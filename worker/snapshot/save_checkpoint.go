package snapshot

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/model/migration"
	"drover/worker/capture"
	"drover/worker/files"
	"drover/worker/files/programs"
	"drover/worker/points"
)

// Checkpoint captures a tree once, into a directory. CRIU writes all of its memory and its tmpfs mounts there
// during the freeze.
type Checkpoint struct {
	saver
	copies *Dir
}

// BeginCheckpoint copies the files of the running tree into dir, which is empty. The caller closes the result.
func BeginCheckpoint(ctx context.Context, s Subject, dir *Dir) (*Checkpoint, error) {
	c := &Checkpoint{saver: saver{Subject: s}, copies: dir}
	c.Capture = capture.New(c.captureSubject(), dirSink{dir})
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
		err = c.Capture.Rounds(ctx, &checkpointRounds{rounds: rounds{least: 1}})
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close frees what it needed to copy files. The directory stays open.
func (c *Checkpoint) Close() {
	c.close()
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
	hold, err := c.dump(ctx, capture.Dump{Options: m.Options, FinalState: final, Images: c.copies.File}, nil, func(time.Time) {})
	if err != nil {
		return nil, m, err
	}
	images := files.Through(c.copies.File)
	kept := c.Host.Store.Output(m.Spec.Name) // its path may lead elsewhere by now
	if err := image.MapReservations(images); err != nil {
		return nil, m, err
	}
	plan, err := programs.ReadPlan(kept)
	if plan != nil { // point the images at the copies of its programs
		err = plan.Rebind(images, kept, plan.Paths())
	}
	return hold, m, err
}

// dirSink is where the capture of a checkpoint goes: into the copies in its directory.
type dirSink struct{ dir *Dir }

func (k dirSink) Files(ctx context.Context, dirs files.List, write func(io.Writer) error) error {
	if len(dirs) == 0 {
		return nil
	}
	return k.dir.updateCopies(ctx, write)
}

// checkpointRounds is the capture.Schedule of a checkpoint.
type checkpointRounds struct {
	rounds
	noEvents bool
}

func (s *checkpointRounds) BeforeRound(context.Context) (capture.RoundOptions, error) {
	return capture.RoundOptions{Files: s.files(s.noEvents)}, nil
}

func (s *checkpointRounds) AfterRound(_ context.Context, r capture.Round) (again bool, _ error) {
	s.noEvents = s.noEvents || r.Files.NoEvents != nil
	return s.add(r, false), nil
}
