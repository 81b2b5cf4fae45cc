package workloads

import (
	"context"
	"errors"
	"time"

	"drover/engine"
	"drover/worker/points"
)

// A tree that cannot be dumped at the moment is tried again so often, after that time.
const (
	freezeTries = 8
	freezePause = 50 * time.Millisecond
)

// freezeSoon is freeze for a tree that may have to be tried again. What was copied for an attempt in vain stays in held: the
// copies of the memory and of the files are taken to have it from then on. What the tree changes meanwhile is found again. Other trees do not wait for
// another attempt: the point is not of their instant then.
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
