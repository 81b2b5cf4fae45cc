package capture

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// In a lazy dump CRIU only lists the tree's pages. The capture reads them from the tree itself, and skips those that the
// tracker knows to be unchanged.

// ReadPages is how many pages are read at once. Clearing a larger buffer costs more time in the freeze than it saves.
const ReadPages = 32

// copyChangedPages is a round's pass over the memory. scanning is the tracker's own time.
func (c *Capture) copyChangedPages(ctx context.Context, o RoundOptions) (found track.RoundStats, scanning time.Duration, err error) {
	if err := c.memory.BeginPages(); err != nil {
		return found, 0, err
	}
	begun := time.Now()
	var inSink time.Duration
	found, err = cmp.Or(o.Tracker, c.Tracker).Round(ctx, func(s image.Space, addr uint64, data []byte) error {
		defer func(since time.Time) { inSink += time.Since(since) }(time.Now())
		if o.Pace != nil {
			if err := o.Pace(len(data)); err != nil {
				return err
			}
		}
		return c.memory.Pages(s, addr, data)
	})
	if err != nil {
		return found, 0, err
	}
	return found, time.Since(begun) - inSink, c.memory.EndPages(found.Gone)
}

// copyFrozenPages copies the pages that the frozen tree has changed since the last round, if the tracker knows them.
// RestOfMemory copies the others: untracked pages, and those that are readable only once CRIU is done with them.
func (c *Capture) copyFrozenPages(ctx context.Context) error {
	begun := time.Now()
	c.changes = c.askTracker(ctx)
	if c.changes == nil {
		return nil
	}
	scan := time.Since(begun)
	defer func() { c.spent(describeChanges(c.changes), time.Since(begun)) }()
	if err := c.memory.BeginPages(); err != nil {
		return err
	}
	if err := c.changes.HandOver(ctx, c.memory.Pages); err != nil {
		return errs.Wrap(err, "send what has changed")
	}
	private := c.changes.Stats()
	shared := c.changes.Shared()
	c.Log.Log(ctx, c.Level, "changes of the frozen tree sent", "changed", private.Emitted, "of", private.Scanned,
		"changed_shared", shared.Emitted, "of_shared", shared.Scanned, "looked", scan, "took", time.Since(begun))
	return c.memory.EndPages(nil)
}

// askTracker returns the changes since the last round, or nil if the tracker does not know them. Every page is then read.
func (c *Capture) askTracker(ctx context.Context) *track.Changes {
	exact, ok := track.AsExact(c.Tracker)
	if !ok {
		return nil
	}
	changes, err := exact.Changed(ctx)
	if err != nil {
		c.Log.Warn("the tracker does not know what changed: all pages are read", "tracker", c.Tracker.Name(), "error", err)
		return nil
	}
	return changes
}

// describeChanges names the largest part of the changes.
func describeChanges(changes *track.Changes) string {
	most := changes.Most()
	if most.Pages == 0 {
		return "the scan for changed memory"
	}
	return fmt.Sprintf("%d MiB that process %d had changed in %s", most.Pages*image.PageSize>>20, most.Pid, cmp.Or(most.Name, "anonymous memory"))
}

// RestOfMemory tells the sink of every page that the lazy dump in a directory lists. The tree is still held.
func (c *Capture) RestOfMemory(ctx context.Context, images string) error {
	spaces, err := image.Spaces(images)
	if err != nil {
		return errs.New(errs.Failed, "read images: %w", err)
	}
	memory, err := c.OpenMemory(c.Tree)
	if err != nil {
		return errs.Wrap(err, "open the service's memory")
	}
	defer memory.Close()
	begun := time.Now()
	defer func() { c.spent("the final scan of its memory", time.Since(begun)) }()
	if err := c.memory.BeginPages(); err != nil {
		return err
	}
	m := mapper{sink: c.memory, memory: memory, changes: c.changes, buf: make([]byte, ReadPages*image.PageSize)}
	for _, s := range spaces {
		if err := m.mapSpace(ctx, images, s); err != nil {
			return errs.Wrap(err, "send the memory of %s", s)
		}
	}
	c.Log.Log(ctx, c.Level, "memory of the frozen tree mapped", "took", time.Since(begun))
	return c.memory.EndPages(nil)
}

// mapper makes the last pass over a held tree's memory.
type mapper struct {
	sink    MemorySink
	memory  track.Memory
	changes *track.Changes // if it is nil, every page counts as changed
	buf     []byte
}

// mapSpace passes on every range in a space's pagemap.
func (m mapper) mapSpace(ctx context.Context, images string, s image.Space) error {
	id, entries, err := image.ReadPagemap(images, s)
	if err != nil {
		return err
	}
	dumped, err := osfile.OpenPlain(filepath.Join(images, image.PagesName(id)), os.O_RDONLY, 0)
	if err != nil {
		return errs.New(errs.Failed, "read pages: %w", err)
	}
	defer dumped.Close()
	if err := m.sink.MapSpace(s); err != nil {
		return err
	}
	for _, e := range entries {
		switch {
		case ctx.Err() != nil:
			err = ctx.Err()
		case e.Flags&image.PEPresent != 0:
			err = m.sink.MapDumped(s, e, dumped)
		case e.Flags&image.PELazy != 0:
			err = m.mapOmitted(s, e)
		default:
			err = errs.New(errs.Failed, "page %#x of %s has the flags %#x: CRIU has written neither the page nor that it is left out", e.Addr, s, e.Flags)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// mapOmitted passes on a range that CRIU has left out. It reads the pages that may have changed.
func (m mapper) mapOmitted(s image.Space, e image.Entry) error {
	flags := e.Flags | image.PEPresent
	if s.Kind == image.Shmem { // no filler brings it: it must be in place before the restore
		flags &^= image.PELazy
	}
	return m.changes.Split(s, e.Addr, e.End(), func(addr, end uint64, same bool) error {
		if same {
			return m.sink.MapUnchanged(s, addr, flags, (end-addr)/image.PageSize)
		}
		for addr < end {
			data := m.buf[:min(end-addr, uint64(len(m.buf)))]
			if err := m.memory.Read(s, addr, data); err != nil {
				return errs.New(errs.Failed, "read page %#x of %s: %w", addr, s, err)
			}
			if err := m.sink.MapRead(s, addr, flags, data); err != nil {
				return err
			}
			addr += uint64(len(data))
		}
		return nil
	})
}
