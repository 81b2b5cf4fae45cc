package transfer

import "context"

const (
	// blocks is how many blocks of MaxRun pages a sender fills, hashes and plans at once.
	blocks = 6
	// blockItems is the maximum number of Sender calls batched in one block.
	blockItems = MaxRun
)

// pipeline turns a Sender's calls into frames for the outbox. Several goroutines hash blocks, one plans frames, and
// several compress them. Its buffers are most of a sender's memory. A closed sender may be kept long for its
// statistics, so it drops the whole pipeline.
type pipeline struct {
	open    *block // being filled, by the caller's goroutine
	free    chan *block
	hashing *stage[*block]
	packing *stage[*outFrame]
	plan    *planner
}

func newPipeline(ctx context.Context, slots uint32, digest *digester, count *counters) (*pipeline, error) {
	l := &pipeline{free: make(chan *block, blocks), hashing: newStage[*block](blocks), packing: newStage[*outFrame](packers)}
	for range blocks {
		l.free <- newBlock()
	}
	var err error
	l.plan, err = newPlanner(slots, digest, count, func(f *outFrame) error {
		if f.buf == nil {
			return l.packing.pass(ctx, f)
		}
		return l.packing.put(ctx, f)
	})
	return l, err
}

// add appends a call to the open block and submits the block when it is full.
func (l *pipeline) add(ctx context.Context, i item, data []byte) error {
	if l.open != nil && (len(l.open.data)+len(data) > cap(l.open.data) || len(l.open.items) >= blockItems) {
		if err := l.flush(ctx); err != nil {
			return err
		}
	}
	if l.open == nil {
		select {
		case l.open = <-l.free:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	l.open.items = append(l.open.items, i)
	l.open.data = append(l.open.data, data...)
	return nil
}

// flush submits the open block.
func (l *pipeline) flush(ctx context.Context) error {
	b := l.open
	if b == nil {
		return nil
	}
	l.open = nil
	if len(b.data) == 0 {
		return l.hashing.pass(ctx, b)
	}
	return l.hashing.put(ctx, b)
}

// planned passes a hashed block to the planner, which turns it into frames, and then recycles the block.
func (l *pipeline) planned(b *block) error {
	err := l.plan.block(b)
	b.reset()
	l.free <- b // never blocks: free has room for every block
	return err
}
