package move

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/service"
)

// memorySender sends the memory of a frozen tree. With a lazy dump CRIU only lists the pages. memorySender reads them from
// the tree itself, and skips those that the tracker knows to be unchanged since the last round.
type memorySender struct {
	s       *session
	process *service.Source
	out     *outgoing
	pause   *pauseTimer
	tracker track.Tracker

	changed     *track.Changes // changes since the last round; nil if the tracker does not know them
	lazyRefused bool           // the engine cannot dump this tree lazily
}

// lazy reports whether the final dump omits the memory, so that CRIU need not read all of it during the freeze.
func (m *memorySender) lazy() bool {
	return m.s.req.Inventory.Engine.LazyPages && !m.lazyRefused
}

// costs returns the cost model for the way the memory will be sent, with the past moves that calibrate it. It assumes
// that the target uses a filler, as most do.
func (m *memorySender) costs() Costs {
	_, exact := track.AsExact(m.tracker)
	c := watched
	switch {
	case !m.lazy():
		c = imaged
	case !exact:
		c = compared
	}
	c.Past = m.s.req.Past
	return c
}

// sendRest sends every address space and shared memory segment that the lazy dump in the directory path lists.
func (m *memorySender) sendRest(ctx context.Context, path string) error {
	spaces, err := image.Spaces(path)
	if err != nil {
		return errs.New(errs.Failed, "read images: %w", err)
	}
	memory, err := m.process.Memory()
	if err != nil {
		return errs.Wrap(err, "open the service's memory")
	}
	defer memory.Close()
	begun := time.Now()
	defer func() { m.pause.spent("the final scan of its memory", time.Since(begun)) }()
	buf := make([]byte, readPages*image.PageSize)
	for _, sp := range spaces {
		p := spaceSender{buf: buf, out: m.out, space: sp, changes: m.changed, read: func(addr uint64, buf []byte) error { return memory.Read(sp, addr, buf) }}
		if err := p.send(ctx, path); err != nil {
			return errs.Wrap(err, "send the memory of %s", sp)
		}
	}
	m.s.log.Info("memory of the frozen tree mapped", "took", time.Since(begun))
	return nil
}

// sendChanges sends the pages that the frozen tree changed since the last round. sendRest sends the remainder:
// untracked pages, and those that are readable only once CRIU is done with them.
func (m *memorySender) sendChanges(ctx context.Context) error {
	begun := time.Now()
	m.changed = m.changes(ctx)
	scan := time.Since(begun)
	defer func() {
		what := "the scan for changed memory"
		if most := m.changed.Most(); most.Pages > 0 {
			what = fmt.Sprintf("%d MiB that process %d had changed in %s", most.Pages*image.PageSize>>20, most.Pid, cmp.Or(most.Name, "anonymous memory"))
		}
		m.pause.spent(what, time.Since(begun))
	}()
	if err := m.changed.HandOver(ctx, m.out.offer); err != nil {
		return errs.Wrap(err, "send what has changed")
	}
	st := m.changed.Stats()
	shared := m.changed.Shared()
	m.s.log.Info("changes of the frozen tree sent", "changed", st.Emitted, "of", st.Scanned, "changed_shared", shared.Emitted, "of_shared", shared.Scanned,
		"looked", scan, "took", time.Since(begun))
	return nil
}

// changes returns the changes since the last round. It returns nil if the tracker does not know them; every page is
// then read and compared by digest.
func (m *memorySender) changes(ctx context.Context) *track.Changes {
	exact, ok := track.AsExact(m.tracker)
	if !ok {
		return nil
	}
	c, err := exact.Changed(ctx)
	if err != nil {
		m.s.log.Warn("the tracker does not know what changed: all pages are read", "tracker", m.tracker.Name(), "error", err)
		return nil
	}
	return c
}

// readPages is how many pages are read at once. Clearing a larger buffer costs more freeze time than it saves.
const readPages = 32

// spaceSender sends one space of a frozen tree.
type spaceSender struct {
	out     *outgoing
	space   image.Space
	changes *track.Changes
	read    func(addr uint64, buf []byte) error // reads the space's memory
	buf     []byte
}

// send maps every page in the pagemap in dir. It reads dumped pages from CRIU's file and omitted ones from the tree.
func (p *spaceSender) send(ctx context.Context, dir string) error {
	id, entries, err := image.ReadPagemap(dir, p.space)
	if err != nil {
		return err
	}
	written, err := osfile.OpenPlain(filepath.Join(dir, image.PagesName(id)), os.O_RDONLY, 0)
	if err != nil {
		return errs.New(errs.Failed, "read pages: %w", err)
	}
	defer written.Close()
	if err := p.out.Begin(spaceOf(p.space)); err != nil {
		return err
	}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := p.entry(e, written); err != nil {
			return err
		}
	}
	return nil
}

func (p *spaceSender) entry(e image.Entry, written io.Reader) error {
	switch {
	case e.Flags&image.PEPresent != 0:
		return p.pages(e.Addr, e.End(), e.Flags, func(_ uint64, buf []byte) error {
			_, err := io.ReadFull(written, buf)
			return err
		})
	case e.Flags&image.PELazy != 0:
		flags := e.Flags | image.PEPresent
		if p.space.Kind == image.Shmem { // it must be in the target's images, or in place, before the restore
			flags &^= image.PELazy
		}
		return p.changes.Split(p.space, e.Addr, e.End(), func(start, end uint64, same bool) error {
			if same {
				return p.out.MapHole(spaceOf(p.space), start, flags, (end-start)/image.PageSize)
			}
			return p.pages(start, end, flags, p.read)
		})
	}
	return errs.New(errs.Failed, "page %#x of %s has the flags %#x: CRIU has written neither the page nor that it is left out", e.Addr, p.space, e.Flags)
}

// pages maps pages by their content.
func (p *spaceSender) pages(addr, end uint64, flags uint32, read func(addr uint64, buf []byte) error) error {
	for addr < end {
		buf := p.buf[:min(end-addr, uint64(len(p.buf)))]
		if err := read(addr, buf); err != nil {
			return errs.New(errs.Failed, "read page %#x of %s: %w", addr, p.space, err)
		}
		if err := p.out.Map(spaceOf(p.space), addr, flags, buf); err != nil {
			return err
		}
		addr += uint64(len(buf))
	}
	return nil
}
