package session

import (
	"context"
	"time"

	"drover/internal/wait"
	"drover/transfer"
)

// seedTimeout bounds seedStore, because the source is waiting.
const seedTimeout = 5 * time.Second

// seedStore copies the tree's pages from the page cache into the store. The move also works without them.
func (t *target) seedStore(ctx context.Context, store *transfer.Store, cached *transfer.Kept) {
	begun, had := time.Now(), cached.Pages()
	limited, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	n, err := store.Stock(limited, cached)
	t.log.Info("cached pages are in the store", "pages", n, "of", had, "took", time.Since(begun), "error", err)
}

// endStream closes the stream in the background, so that freeing pages does not lengthen the blackout. With keep, the
// pages are retained until it is known whether the tree will run here.
func (t *target) endStream(stream *transfer.Receiver, keep bool) {
	held := t.hold != nil
	afterPause := func() { // unmapping the store would take a CPU from the verdict and the release
		if held {
			_ = wait.On(t.host.ctx, t.settled) // it is closed in any case
		}
	}
	if !keep || t.host.cfg.Stores.Keep <= 0 {
		go func() {
			afterPause()
			stream.Close()
		}()
		return
	}
	left := make(chan *transfer.Kept, 1)
	t.mu.Lock()
	t.left = left
	t.mu.Unlock()
	go func() {
		afterPause()
		pages, err := stream.CloseAndKeep()
		if err != nil {
			t.log.Warn("cannot close the store", "error", err)
		}
		left <- pages
	}()
}

// cachePages moves the store's pages to the page cache if the tree never ran here. Otherwise it frees them, because the
// filler may have punched holes in the store.
func (t *target) cachePages(neverRan bool) {
	t.mu.Lock()
	left := t.left
	t.left = nil
	t.mu.Unlock()
	if left == nil {
		return
	}
	t.host.background.Go(func() {
		if pages := <-left; neverRan {
			t.host.memory.Cache(t.req.Spec.Name, t.req.Epoch, pages)
		} else {
			t.host.memory.Discard(pages)
		}
	})
}
