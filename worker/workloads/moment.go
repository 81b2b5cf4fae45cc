package workloads

import (
	"context"
	"errors"
	"time"

	"drover/engine"
	"drover/worker/points"
)

// Attempts and pause for a dump that fails transiently.
const (
	freezeTries = 8
	freezePause = 50 * time.Millisecond
)

// freezeSoon calls freeze and retries transient failures. Data from a failed attempt stays in held, because the memory
// and file mirrors count it as sent; later changes are detected again. Other trees do not wait for a retry, so the
// point then does not share their instant.
func (t *taker) freezeSoon(ctx context.Context, with *points.Party) (taken points.Taken, err error) {
	done, err := t.h.lockTree(ctx, t.tree.e, allReaders)
	if err != nil {
		return taken, err
	}
	defer done()
	for try := 1; ; try++ {
		taken, err = t.freeze(ctx, with)
		if !errors.Is(err, engine.ErrMoment) || t.torn || try == freezeTries {
			return taken, err
		}
		select {
		case <-time.After(freezePause):
		case <-ctx.Done():
			return taken, ctx.Err()
		}
	}
}
