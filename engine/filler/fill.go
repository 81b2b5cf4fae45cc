package filler

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

// eagerWorkers is the number of goroutines that fill a held tree. More do not help, because they share the page tables
// and the memory bandwidth. A running tree is filled by one goroutine.
const eagerWorkers = 2

// Stats summarizes a Fill.
type Stats struct {
	Bytes  uint64        `json:"bytes"`  // bytes filled, including zeros and faulted pages
	Zeros  uint64        `json:"zeros"`  // bytes filled with zeros
	Faults uint64        `json:"faults"` // pages that the tree or the restore accessed before they were filled
	Took   time.Duration `json:"took_ns"`
}

// Fill waits for the restore, vouches for its memory and fills every page that the images omit. It returns when all
// userfaultfds are closed. The restore may be committed as soon as the Filler has vouched, long before Fill returns.
// Call Fill once.
//
// If Fill fails before it has vouched, the restore must be aborted. If it fails later, it kills the tree before it
// returns.
//
// progress, if not nil, receives the bytes filled and the total. It is called from several goroutines, first when the
// Filler has vouched.
func (f *Filler) Fill(ctx context.Context, progress func(done, all uint64)) (Stats, error) {
	p := &pass{f: f, progress: progress}
	err := f.await(ctx, func() bool { return f.spaces != nil })
	if err == nil {
		err = cmp.Or(f.checkComplete(), p.findNeeded()) // while CRIU rebuilds the processes
	}
	if err == nil {
		err = f.await(ctx, func() bool { return f.missing == 0 && f.rebuilt })
	}
	begin := time.Now()
	if err == nil {
		err = p.prepare(ctx)
	}
	if err == nil {
		err = f.vouch(ctx)
	}
	if err == nil {
		p.vouched()
		err = f.awaitRelease(ctx)
		begin = time.Now() // waiting for the verdict does not count as filling
		f.mu.Lock()
		f.due = true
		f.mu.Unlock()
	}
	for err == nil {
		if err = p.run(ctx); err == nil && f.idle() {
			break
		}
	}
	if err == nil {
		err = f.finish(ctx)
	}
	if err != nil {
		return Stats{}, errs.New(errs.Failed, "fill the restored memory: %w", f.failWith(err))
	}
	stats := Stats{Bytes: p.all, Zeros: p.zeros.Load(), Took: time.Since(begin)}
	for _, s := range f.list() {
		<-s.left
		stats.Faults += s.faults // no longer written
	}
	return stats, nil
}

// checkComplete returns an error if the Memory lacks a page.
func (f *Filler) checkComplete() error {
	for _, s := range f.list() {
		s.mu.Lock()
		all := s.wants.all()
		s.mu.Unlock()
		for _, w := range all {
			if err := each(f.memory, s.pid, w.from, w.from+w.end-w.addr, func(Run) error { return nil }); err != nil {
				return fmt.Errorf("process %d: %w", s.pid, err)
			}
		}
	}
	return nil
}

// list returns a copy of f.spaces.
func (f *Filler) list() []*space {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]*space(nil), f.spaces...)
}

// Stands reports whether filling has stalled: pages remain, and none was filled since the previous call or the release.
// A Filler that keeps trying while the tree changes its mappings has not stalled. Call it from one goroutine only.
func (f *Filler) Stands() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	steps := f.placed.Load() + f.retries.Load()
	stands := f.due && steps == f.stood && !f.idleLocked()
	f.stood = steps
	return stands
}

// idle reports whether all pages are filled. If so, a child that is being forked inherits complete memory.
func (f *Filler) idle() bool {
	f.mu.Lock() // keeps a child from being adopted in the middle of the check
	defer f.mu.Unlock()
	return f.idleLocked()
}

// idleLocked is idle with f.mu held.
func (f *Filler) idleLocked() bool {
	return !slices.ContainsFunc(f.spaces, func(s *space) bool { return !s.idle() })
}

// finish tells the engine to close its userfaultfds and then closes the Filler's. Until then the Filler serves faults
// on pages that were never written; afterwards the kernel does.
func (f *Filler) finish(ctx context.Context) error {
	if err := f.retrySend(ctx, func() error {
		err := f.shareUffdsLocked()
		if err == nil {
			err = f.sendLocked(packetFilled)
		}
		return err
	}); err != nil {
		return err
	}
	f.mu.Lock()
	for f.engine != nil && f.err == nil {
		changed := f.changed.Next()
		f.mu.Unlock()
		<-changed
		f.mu.Lock()
	}
	defer f.mu.Unlock()
	if f.err != nil {
		return f.err
	}
	f.filled = true
	all := f.spaces
	f.mu.Unlock() // a goroutine that serves a space may need the lock
	for _, s := range all {
		s.close()
	}
	f.mu.Lock()
	return nil
}

// pass holds the state of one Fill.
type pass struct {
	f        *Filler
	all      uint64
	done     atomic.Uint64
	zeros    atomic.Uint64
	given    giving
	needed   map[uint64][]image.Range // before the tree runs, by pid
	tells    bool
	progress func(done, all uint64)
}

// findNeeded finds the memory that has to be in place before the tree runs; see image.NeededAtOnce.
func (p *pass) findNeeded() (err error) {
	p.needed = map[uint64][]image.Range{}
	for _, s := range p.f.list() {
		if p.needed[s.pid], err = image.NeededAtOnce(osfile.Path(p.f.dir, "."), s.pid); err != nil {
			return err
		}
	}
	return nil
}

// prepare fills what findNeeded has found.
func (p *pass) prepare(ctx context.Context) error {
	for _, s := range p.f.list() {
		s.mu.Lock()
		p.all += s.wants.bytes()
		s.mu.Unlock()
		for _, r := range p.needed[s.pid] {
			if err := p.within(ctx, s, r.Start, r.End); err != nil {
				return err
			}
		}
	}
	return nil
}

// run fills the processes known so far. It frees the source pages only if the tree is running: while the tree is held,
// time matters more than memory.
func (p *pass) run(ctx context.Context) error {
	all, done := p.f.list(), make(chan struct{})
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(done)
		return p.each(ctx, all)
	})
	for range eagerWorkers - 1 {
		g.Go(func() error {
			if p.f.config.Eager {
				return p.each(ctx, all)
			}
			p.giveBack(done)
			return nil
		})
	}
	return g.Wait()
}

// each fills the processes one after the other.
func (p *pass) each(ctx context.Context, all []*space) error {
	for _, s := range all {
		var err error
		if p.f.config.Eager {
			err = p.within(ctx, s, 0, math.MaxUint64)
		} else {
			err = p.fillRunning(ctx, s)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaitRelease waits until the tree is released or the engine is gone. An eager Filler does not wait.
func (f *Filler) awaitRelease(ctx context.Context) error {
	for {
		f.mu.Lock()
		changed, err, over := f.changed.Next(), f.err, f.config.Eager || f.released || f.engine == nil
		f.mu.Unlock()
		if err != nil || over {
			return err
		}
		if err := wait.On(ctx, changed); err != nil {
			return err
		}
	}
}

// giveBackEvery is the interval at which source pages are freed.
const giveBackEvery = 5 * time.Millisecond

// giveBack calls spare periodically until done is closed.
func (p *pass) giveBack(done <-chan struct{}) {
	spares, ok := p.f.memory.(Sparing)
	if !ok {
		return
	}
	for t := time.NewTicker(giveBackEvery); ; {
		select {
		case <-t.C:
			p.spare(spares)
		case <-done:
			t.Stop()
			return
		}
	}
}

// within fills the missing pages in [start, end).
func (p *pass) within(ctx context.Context, s *space, start, end uint64) error {
	for {
		if more, err := p.chunk(ctx, s, start, end, pause); err != nil || !more {
			return err
		}
	}
}

// chunk fills one chunk and reports whether there was one to fill. See space.put for busy.
func (p *pass) chunk(ctx context.Context, s *space, start, end uint64, busy func(context.Context) error) (more bool, err error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	p.f.mu.Lock()
	if err = p.f.err; err == nil {
		_ = p.f.shareUffdsLocked() // finish retries
	}
	p.f.mu.Unlock()
	if err != nil {
		return false, err
	}
	p.keepUp()
	n, zeros, err := s.put(ctx, p.f.memory, start, end, func(ctx context.Context) error {
		p.f.retries.Add(1)
		return busy(ctx)
	})
	if err != nil {
		return false, fmt.Errorf("process %d: %w", s.pid, err)
	}
	if n == 0 {
		return false, nil
	}
	p.f.placed.Add(n)
	p.zeros.Add(zeros)
	p.tell(p.done.Add(n))
	return true, nil
}

// vouched starts the progress reports.
func (p *pass) vouched() {
	p.tells = true
	p.tell(p.done.Load())
}

func (p *pass) tell(done uint64) {
	if p.tells && p.progress != nil {
		p.progress(min(done, p.all), p.all) // forked children can push done above the total
	}
}
