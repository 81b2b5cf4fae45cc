package points

import (
	"context"
	"errors"
	"sync"
	"time"

	"drover/internal/errs"
)

const (
	// mostStill is how long a frozen tree waits for the others to freeze.
	mostStill = 2 * time.Second
	// mostShared is how long it waits in each Step, if it has files in common with them.
	mostShared = 20 * time.Second
	// If trees wait for each other longer than waitedLong, they make another round, up to mostLaps in all.
	waitedLong = shortLap
	shortLap   = 100 * time.Millisecond
	mostLaps   = 3
)

// errNotStill breaks a barrier at which a tree is late, although none has failed.
var errNotStill = errors.New("not all services stood still")

// Barrier synchronises the restore points of several trees, so that there is one instant at which all are frozen. It
// breaks if a tree fails or is late; the others then continue separately, without a shared instant.
type Barrier struct {
	parties int
	broken  chan struct{} // closed when it breaks

	mu     sync.Mutex
	phases []*phase
	cause  error // why it is broken
}

// phase is a moment that all trees wait for.
type phase struct {
	came        int
	first, last time.Time // when trees came to it
	all         chan struct{}
}

// NewBarrier returns a barrier for the given number of trees.
func NewBarrier(parties int) *Barrier {
	return &Barrier{parties: parties, broken: make(chan struct{})}
}

// Party is one tree at a Barrier. A tree that is protected alone has a nil Party, which never waits.
type Party struct {
	b    *Barrier
	name string
	came int // to how many phases
	laps int
}

// Party returns a tree's part in the barrier.
func (b *Barrier) Party(name string) *Party { return &Party{b: b, name: name} }

// Ready waits until all trees are ready to freeze. If the first has waited too long, it returns true: all should make
// another round and call Ready again.
func (p *Party) Ready(ctx context.Context) (again bool) {
	if p == nil {
		return false
	}
	s := p.arrive()
	if !p.wait(ctx, s) {
		return false
	}
	p.laps++
	return p.laps < mostLaps && s.last.Sub(s.first) > waitedLong
}

// Prepare follows the last Ready. It calls f, and waits until all trees have. If that has taken long, it returns true: all
// should make one more round and call Ready again.
func (p *Party) Prepare(ctx context.Context, f func()) (again bool) {
	begun := time.Now()
	if f(); p == nil {
		return time.Since(begun) > waitedLong
	}
	p.laps = mostLaps
	ready := p.at(p.came)
	s := p.arrive()
	return p.wait(ctx, s) && s.last.Sub(ready.last) > waitedLong
}

// Still signals that the tree is frozen.
func (p *Party) Still() {
	if p != nil {
		p.arrive()
	}
}

// Instant waits until all trees are frozen, and returns when the last one froze. If the barrier breaks, it returns own.
func (p *Party) Instant(ctx context.Context, own time.Time) time.Time {
	return p.await(ctx, own, mostStill)
}

// Step signals that the frozen tree has reached its next step. With waits it returns when all have, or the barrier has
// broken. Its result is like that of Instant.
func (p *Party) Step(ctx context.Context, own time.Time, waits bool) time.Time {
	if p.Still(); !waits {
		return own
	}
	return p.await(ctx, own, mostShared)
}

// await waits until all trees are in the phase that p has entered last, and breaks the barrier after limit.
func (p *Party) await(ctx context.Context, own time.Time, limit time.Duration) time.Time {
	if p == nil {
		return own
	}
	s := p.at(p.came)
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if p.wait(limited, s) {
		return s.last
	}
	if ctx.Err() == nil {
		p.b.fail(errs.New(errs.Failed, "%w within %s", errNotStill, limit))
	}
	return own
}

// Whole signals that the tree's point is stored, and waits until all are. It fails if they do not share an instant.
func (p *Party) Whole(ctx context.Context) error {
	if p == nil || p.wait(ctx, p.arrive()) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	return p.b.cause
}

// Fail breaks the barrier because this tree's point has failed.
func (p *Party) Fail(err error) {
	if p != nil {
		p.b.fail(errs.New(errs.KindOf(err), "%s, whose points are to be of the same instants: %w", p.name, err).WithNext("%s", errs.NextOf(err)))
	}
}

func (b *Barrier) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cause == nil {
		b.cause = err
		close(b.broken)
	}
}

// at returns the n-th phase, from 1 on.
func (p *Party) at(n int) *phase {
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	return p.b.phaseLocked(n)
}

func (b *Barrier) phaseLocked(n int) *phase {
	for len(b.phases) < n {
		b.phases = append(b.phases, &phase{all: make(chan struct{})})
	}
	return b.phases[n-1]
}

// arrive enters the next phase, which ends when all parties have. No phase ends once the barrier is broken.
func (p *Party) arrive() *phase {
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	p.came++
	s := p.b.phaseLocked(p.came)
	if p.b.cause != nil {
		return s
	}
	if s.last = time.Now(); s.came == 0 {
		s.first = s.last
	}
	if s.came++; s.came == p.b.parties {
		close(s.all)
	}
	return s
}

// wait returns whether all have come to a phase.
func (p *Party) wait(ctx context.Context, s *phase) bool {
	select {
	case <-s.all:
	case <-p.b.broken:
	case <-ctx.Done():
	}
	select {
	case <-s.all: // that counts, whatever came after
		return true
	default:
		return false
	}
}
