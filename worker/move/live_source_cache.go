package move

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"time"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer"
	"drover/worker/host/pace"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// caching copies the source tree's memory into the page cache during probation, in case the workload moves back.
type caching struct {
	entry *cacheEntry
	cpu   *pace.CPU
	stop  context.CancelFunc
	over  chan struct{} // closed when reading has stopped
}

// startCaching caches the tree's pages, from the images and from the held tree. Pages not read by the end of
// probation are not cached. It keeps to the CPU share for copying, but does not lower a single thread's priority: such
// a thread would stall all others while it holds a lock or the runtime stops the world.
func startCaching(s *session, images string, sourceTree *service.Source) *caching {
	ctx, stop := context.WithCancel(s.host.ctx)
	c := &caching{cpu: s.host.cfg.CPU, stop: stop, over: make(chan struct{})}
	c.entry = s.host.memory.Begin(s.req.Spec.Name, rules.Brings(migration.Commit, s.req.Epoch), stop)
	s.host.background.Go(func() {
		defer close(c.over)
		defer stop()
		defer s.host.cfg.Nice.Take(pace.Yielding)()
		begun := time.Now()
		pages, err := c.read(ctx, images, sourceTree)
		s.log.Info("the tree's pages have been read into the cache", "pages", pages.Pages(), "took", time.Since(begun), "error", err)
		c.entry.Finish(pages)
	})
	return c
}

// end stops reading the tree and waits for the reader. Pages already read stay cached.
func (c *caching) end() {
	if c == nil {
		return
	}
	c.stop()
	<-c.over
}

// read collects the pages in the images in dir and those that the images omit, until room runs out or ctx is done. An
// error explains why some are missing.
func (c *caching) read(ctx context.Context, dir string, sourceTree *service.Source) (*transfer.Kept, error) {
	spaces, err := image.Spaces(dir)
	if err != nil {
		return nil, errs.New(errs.Failed, "read images: %w", err)
	}
	of := make(map[image.Space]pagemap, len(spaces))
	all := uint64(0)
	for _, sp := range spaces {
		id, entries, err := image.ReadPagemap(dir, sp)
		if err != nil {
			return nil, err
		}
		of[sp] = pagemap{entries, image.PagesName(id)}
		for _, e := range entries {
			all += e.Pages
		}
	}
	if all == 0 { // CRIU streamed the memory, so no pagemap is here
		return nil, nil
	}
	memory, err := sourceTree.Memory()
	if err != nil {
		return nil, errs.Wrap(err, "open the service's memory")
	}
	defer memory.Close()
	k, err := transfer.NewKeeping(uint32(min(all, transfer.MostKept)), transfer.Room{More: func(slots uint32) error { return c.entry.Grow(int64(slots) * image.PageSize) }})
	if err != nil {
		return nil, err
	}
	for _, sp := range spaces {
		left := func(addr uint64, buf []byte) error { return memory.Read(sp, addr, buf) }
		if err = of[sp].each(ctx, dir, left, func(run []byte) error {
			if _, err := c.cpu.Wait(ctx); err != nil {
				return err
			}
			return k.Add(run)
		}); err != nil {
			break
		}
	}
	pages, end := k.Close()
	if err == nil {
		err = end
	}
	return pages, err
}

// pagemap describes one space in the images.
type pagemap struct {
	entries []image.Entry
	written string // name of the pages file
}

// each calls f with every run of pages. It reads them from the images, or through left if the images omit them.
func (p pagemap) each(ctx context.Context, dir string, left func(addr uint64, buf []byte) error, f func([]byte) error) error {
	written, err := os.Open(filepath.Join(dir, p.written))
	if err != nil {
		return errs.New(errs.Failed, "read pages: %w", err)
	}
	defer written.Close()
	buf := make([]byte, transfer.MaxRun*image.PageSize)
	for _, e := range p.entries {
		read := left
		if e.Flags&image.PEPresent != 0 {
			read = func(_ uint64, buf []byte) error {
				_, err := io.ReadFull(written, buf)
				return err
			}
		}
		for addr := e.Addr; addr < e.End(); {
			if err := ctx.Err(); err != nil {
				return err
			}
			run := buf[:min(e.End()-addr, uint64(len(buf)))]
			if err := read(addr, run); err != nil {
				return err
			}
			if err := f(run); err != nil {
				return err
			}
			addr += uint64(len(run))
		}
	}
	return nil
}
