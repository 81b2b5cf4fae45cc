package move

import (
	"context"
	"time"

	"drover/internal/wait"
	"drover/transfer"
)

// seedTimeout bounds storeCache.seed, because the source is waiting.
const seedTimeout = 5 * time.Second

// storeCache moves pages between a move's page store and the worker's cache of pages (hostmem), so that a repeated move
// need not send them again.
type storeCache struct {
	t    *target
	left chan *transfer.Kept // delivers the closed store's pages; nil if none are kept; guarded by the session's lock
}

// seed copies the tree's pages from the page cache into the store. The move also works without them.
func (c *storeCache) seed(ctx context.Context, store *transfer.Store, cached *transfer.Kept) {
	begun := time.Now()
	had := cached.Pages()
	limited, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	n, err := store.Stock(limited, cached)
	c.t.log.Info("cached pages are in the store", "pages", n, "of", had, "took", time.Since(begun), "error", err)
}

// closeStream closes the stream in the background, so that freeing pages does not lengthen the blackout. With keep, the
// pages are retained until it is known whether the tree will run here. held says that the tree has been restored.
func (c *storeCache) closeStream(stream *transfer.Receiver, keep, held bool) {
	afterPause := func() { // unmapping the store would take a CPU from the verdict and the release
		if held {
			_ = wait.On(c.t.host.ctx, c.t.settled) // it is closed in any case
		}
	}
	if !keep || c.t.host.cfg.Stores.Keep <= 0 {
		go func() {
			afterPause()
			stream.Close()
		}()
		return
	}
	left := make(chan *transfer.Kept, 1)
	c.t.mu.Lock()
	c.left = left
	c.t.mu.Unlock()
	go func() {
		afterPause()
		pages, err := stream.CloseAndKeep()
		if err != nil {
			c.t.log.Warn("cannot close the store", "error", err)
		}
		left <- pages
	}()
}

// settle moves the store's pages to the page cache if the tree never ran here. Otherwise it frees them, because the
// filler may have punched holes in the store.
func (c *storeCache) settle(neverRan bool) {
	c.t.mu.Lock()
	left := c.left
	c.left = nil
	c.t.mu.Unlock()
	if left == nil {
		return
	}
	c.t.host.background.Go(func() {
		if pages := <-left; neverRan {
			c.t.host.memory.Cache(c.t.req.Spec.Name, c.t.req.Epoch, pages)
		} else {
			c.t.host.memory.Discard(pages)
		}
	})
}
