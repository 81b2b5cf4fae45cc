package session

import (
	"context"
	"time"

	"drover/transfer"
)

// stockFor bounds how long a store is filled with pages that were kept: its source waits.
const seedTimeout = 5 * time.Second

// stock fills the store of a stream with cached pages of the tree. A move works as well without them.
func (t *target) seedStore(ctx context.Context, store *transfer.Store, cached *transfer.Kept) {
	begun, had := time.Now(), cached.Pages()
	limited, cancel := context.WithTimeout(ctx, seedTimeout)
	defer cancel()
	n, err := store.Stock(limited, cached)
	t.log.Info("cached pages are in the store", "pages", n, "of", had, "took", time.Since(begun), "error", err)
}

// endStream ends the stream. With keep its pages are kept until it is known whether the tree will run here. Freeing
// them takes time for which the blackout need not wait.
func (t *target) endStream(stream *transfer.Receiver, keep bool) {
	if !keep || t.host.cfg.Stores.Keep <= 0 {
		go stream.Close()
		return
	}
	left := make(chan *transfer.Kept, 1)
	t.mu.Lock()
	t.left = left
	t.mu.Unlock()
	go func() {
		pages, err := stream.CloseAndKeep()
		if err != nil {
			t.log.Warn("cannot close the store", "error", err)
		}
		left <- pages
	}()
}

// cachePages puts the store's pages into the host's cache if the tree has never run here, else it frees them: a tree
// that has run may have changed its store, in which the filler makes holes.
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
