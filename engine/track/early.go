package track

import (
	"context"
	"fmt"
	"strings"

	"drover/engine/image"
)

// HandOver emits the changed pages of a frozen tree, so that they can be sent while the engine is still dumping.
// Emitted pages count as unchanged afterwards. It skips executable memory, where the engine may have placed an
// instruction (compel's injected system calls); skipped pages still count as changed. It stops at emit's first error.
func (c *Changes) HandOver(ctx context.Context, emit func(s image.Space, addr uint64, data []byte) error) error {
	if c == nil {
		return nil
	}
	out := &emitter{emit: emit}
	r := &reader{emit: out.hand, buf: c.buf}
	for _, w := range c.watched {
		switch err := c.handOver(ctx, w, r); {
		case out.failed != nil:
			return out.failed
		case gone(err): // it was exiting when the tree was frozen
		case err != nil:
			return fmt.Errorf("read memory of pid %d: %w", w.process.pid, err)
		}
	}
	return c.handOverShared(ctx, emit)
}

func (c *Changes) handOver(ctx context.Context, w *watchState, r *reader) error {
	same, lost, handed := c.same[w.space], []span(nil), uint64(0)
	var read []span
	present := w.present
	r.begin(w.process, w.space, &handed)
	r.lost = func(addr uint64) { lost = append(lost, span{addr, addr + image.PageSize}) }
	for _, m := range w.frozen {
		if !m.anonymous() || !strings.HasPrefix(m.perm, "r") || strings.Contains(m.perm, "x") {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		there, err := w.pagesOf(m, &present)
		if err != nil {
			return err
		}
		changed := subtract(there, same)
		if n := count(changed); n > c.most.Pages {
			c.most = Mapping{w.process.pid, m.name, n}
		}
		for _, s := range changed {
			if err := r.add(s.start, s.end); err != nil {
				return err
			}
			read = append(read, s)
		}
	}
	if err := r.flush(); err != nil {
		return err
	}
	c.same[w.space] = mergeSpans(append(subtract(mergeSpans(read), mergeSpans(lost)), same...))
	return nil
}

// pagesOf returns the populated ranges of a mapping. It uses present if possible, which saves a second scan. Call it
// with mappings in address order.
func (w *watchState) pagesOf(m mapping, present *[]span) (there []span, err error) {
	if !touches(present, m) && !w.listed {
		err = w.process.scan(m.start, m.end, own, func(at region) error {
			there = append(there, span{at.start, at.end})
			return nil
		})
		return mergeSpans(there), err
	}
	for _, s := range *present {
		if s.start >= m.end {
			break
		}
		there = append(there, span{max(s.start, m.start), min(s.end, m.end)})
	}
	return there, nil
}

// handOverShared does HandOver's work for shared memory by hashing all of it.
func (c *Changes) handOverShared(ctx context.Context, emit func(s image.Space, addr uint64, data []byte) error) error {
	mapped := map[uint64]bool{}
	for id := range c.pieces {
		mapped[id.inode] = true
	}
	for s := range c.hasher.seen {
		if s.Kind == image.Shmem && !mapped[s.ID] {
			c.hasher.forget(s) // the receiver may drop what the frozen tree lacks
		}
	}
	pass := c.hasher.pass(emit, &c.shared)
	for id, piece := range c.pieces {
		if piece.later {
			continue
		}
		f, err := piece.open()
		if err != nil {
			continue // it counts as changed, and the next reader reports the error
		}
		err = hashStill(ctx, f, id.inode, pass)
		f.Close()
		if err != nil {
			c.hasher.forget(pass.space) // the receiver may have an unknown part of it
			return fmt.Errorf("read shared memory %d: %w", id.inode, err)
		}
		c.same[pass.space] = pass.keep()
	}
	return nil
}
