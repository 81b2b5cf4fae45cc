package snapshot

import (
	"context"
	"io"
	"log/slog"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track"
	"drover/worker/points"
)

// trackedMemory sends the changes of a tree's memory.
type trackedMemory struct {
	tracker track.Tracker
	thawed  func(context.Context) (context.Context, func())
	sent    *points.Memory
	changes *track.Changes // since the last round; nil if unknown
	log     *slog.Logger

	stops   int // in the rounds of the current point
	stopped time.Duration
}

// round sends what has changed in memory while the tree runs. t may be nil.
func (t *trackedMemory) round(ctx context.Context, out io.Writer) (found track.RoundStats, err error) {
	if t == nil {
		return found, nil
	}
	ctx, done := t.thawed(ctx)
	defer done()
	if ctx.Err() != nil {
		return found, context.Cause(ctx)
	}
	if err := t.sent.Begin(out); err != nil {
		return found, err
	}
	if found, err = t.tracker.Round(ctx, t.sent.Put); err != nil {
		return found, err
	}
	t.stops, t.stopped = t.stops+found.Stops, t.stopped+found.AllStopped
	return found, t.sent.End()
}

// changed copies the memory that the tree has changed since the last round, as far as the tracker can say. t may be nil.
func (t *trackedMemory) changed(ctx context.Context, out io.Writer) error {
	if t == nil {
		return nil
	}
	t.changes = nil
	exact, ok := track.AsExact(t.tracker)
	if !ok {
		return nil
	}
	var err error
	if t.changes, err = exact.Changed(ctx); err != nil {
		t.log.Warn("the tracker does not know what changed: all pages are read", "tracker", t.tracker.Name(), "error", err)
		return nil
	}
	if err := t.sent.Begin(out); err != nil {
		return err
	}
	if err := t.changes.HandOver(ctx, t.sent.Put); err != nil {
		return err
	}
	return t.sent.End()
}

// rest copies the memory that had to wait for CRIU's dump into images.
func (t *trackedMemory) rest(of engine.Tree, images string, out io.Writer) error {
	still, err := track.OpenStill(of)
	if err != nil {
		return err
	}
	defer still.Close()
	if err := t.sent.Begin(out); err != nil {
		return err
	}
	buf := make([]byte, 256*image.PageSize)
	if err := eachLazy(images, func(s image.Space, e image.Entry) error {
		return t.changes.Split(s, e.Addr, e.End(), func(start, end uint64, same bool) error {
			for addr := start; addr < end && !same; {
				b := buf[:min(uint64(len(buf)), end-addr)]
				if err := still.Read(s, addr, b); err != nil {
					return err
				}
				if err := t.sent.Put(s, addr, b); err != nil {
					return err
				}
				addr += uint64(len(b))
			}
			return nil
		})
	}); err != nil {
		return err
	}
	return t.sent.End()
}

// eachLazy calls f with every range of pages that the images do not have.
func eachLazy(images string, f func(s image.Space, e image.Entry) error) error {
	return eachRange(images, func(s image.Space, e image.Entry) error {
		if e.Flags&image.PEPresent != 0 || e.Flags&image.PELazy == 0 {
			return nil
		}
		return f(s, e)
	})
}

// eachRange calls f with every range of pages that the tree has.
func eachRange(images string, f func(s image.Space, e image.Entry) error) error {
	spaces, err := image.Spaces(images)
	if err != nil {
		return err
	}
	for _, s := range spaces {
		_, entries, err := image.ReadPagemap(images, s)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := f(s, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// trim drops from the copies the memory that the tree no longer has. Pages that CRIU dumped itself, such as locked
// memory, are kept, because the next dump may omit them.
func (t *trackedMemory) trim(images string, out io.Writer) error {
	has := map[image.Space][]image.Entry{}
	if err := eachRange(images, func(s image.Space, e image.Entry) error { has[s] = append(has[s], e); return nil }); err != nil {
		return err
	}
	if err := t.sent.Begin(out); err != nil {
		return err
	}
	if err := t.sent.Trim(has); err != nil {
		return err
	}
	return t.sent.End()
}
