package barrier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
)

const (
	// maxStill is how long a frozen tree waits for the others to freeze, and again for their dumps.
	maxStill = 5 * time.Second
	// maxShared is how long it waits for their dumps and for their files, if it has files in common with them.
	maxShared = 20 * time.Second
	// maxUnready is how long a tree that still runs waits until all are about to freeze. Its workload is locked meanwhile.
	maxUnready = 30 * time.Second
	// The trees give up after maxAttempts to freeze together, or when failed attempts have paused them for maxLost.
	maxAttempts = 7
	maxLost     = 10 * time.Second
	// If trees wait for each other longer than waitedLong, they make another round, up to maxLaps in all.
	waitedLong = 100 * time.Millisecond
	maxLaps    = 3
)

// The points at which trees wait for each other in an attempt, and after the last one.
const (
	allPoised Point = "ready" // nothing is left to do before the freeze
	allFrozen Point = "frozen"
	allDumped Point = "dumped" // after this, no attempt is repeated
	allCopied Point = "copied"
	allStored Point = "stored"
)

// ErrAlone says that the workloads that should share the instant of a point do not.
var ErrAlone = errors.New("not all services have a point of that instant")

// ErrOutOfStep breaks a barrier whose trees could not be frozen together, although each may get its point.
var ErrOutOfStep = errors.New("the services could not be paused together")

// Instant synchronises the restore points of several trees, so that there is one instant at which all are frozen. If a tree
// is late, or cannot be dumped at that moment, all resume and try again.
//
// The barrier breaks if a tree's point fails for good, or after too many attempts. The others then complete their points
// separately, and those do not count. They are stored all the same, because the next point has only the changes since.
type Instant struct {
	parties map[string]*Party

	mu       sync.Mutex
	cause    error         // why it is broken
	culprit  *Party        // whose failure that is; nil if a tree was late
	attempt  int           // the latest that a tree has begun, from 0 on
	frozenAt time.Time     // when the first tree was frozen in it
	resumed  bool          // a tree has not waited for all dumps, so the attempt cannot be repeated
	lost     time.Duration // the pauses of all failed attempts
	restEnds time.Time     // when the trees have run for as long as the last of those has paused them
}

// NewInstant returns a barrier for the trees of two or more workloads.
func NewInstant(names []string) *Instant {
	var ids []migration.ID
	for _, name := range names {
		ids = append(ids, migration.ID(name))
	}
	b := &Instant{parties: map[string]*Party{}}
	var sets Sets
	for i, name := range names {
		others := slices.Delete(slices.Clone(ids), i, i+1)
		b.parties[name] = &Party{b: b, name: name, member: sets.Join(ids[i], others)}
	}
	return b
}

// Party is one tree at a Instant. A tree that is protected alone has a nil Party. It never waits, and has only the methods
// Ready, Prepare, Rest, Failed, Fail, Whole and Explain.
//
// An attempt consists of Poised, Frozen, Dumped and Copied. An error from these is an ErrMoment,
// unless their context has ended. Once the barrier is broken they return at once, without an error.
type Party struct {
	// SharesFiles says that the tree has files in common with others.
	SharesFiles bool

	b       *Instant
	name    string
	member  *Member
	laps    int // calls of Ready and Prepare
	readyAt time.Time
	settled bool // Prepare was called
	attempt int

	own, shared time.Time // when this tree, and the last of all, was frozen; shared is zero if the barrier broke
}

// Party returns a tree's part in the barrier.
func (b *Instant) Party(name string) *Party { return b.parties[name] }

// Ready waits until all trees are ready to freeze. If the first has waited too long, it returns true: all should make
// another round and call Ready again.
func (p *Party) Ready(ctx context.Context) (again bool) {
	if p == nil {
		return false
	}
	arrivals := p.lap(ctx)
	if len(arrivals) == 0 {
		return false
	}
	p.readyAt = arrivals[len(arrivals)-1]
	return !p.settled && p.laps < maxLaps && p.readyAt.Sub(arrivals[0]) > waitedLong
}

// Prepare follows the last Ready. It calls f, and waits until all trees have. If that has taken long, it returns true: all
// should make one more round and call Ready again.
func (p *Party) Prepare(ctx context.Context, f func()) (again bool) {
	begun := time.Now()
	f()
	if p == nil {
		return time.Since(begun) > waitedLong
	}
	p.settled = true
	arrivals := p.lap(ctx)
	return len(arrivals) > 0 && arrivals[len(arrivals)-1].Sub(p.readyAt) > waitedLong
}

// lap waits for the other running trees, and returns when each has come, in order. It returns nil if not all will.
func (p *Party) lap(ctx context.Context) []time.Time {
	p.laps++
	at := Point(fmt.Sprint("lap ", p.laps))
	arrivals, _ := Pool(ctx, p.member, at, time.Now(), func(all []time.Time) []time.Time {
		return slices.SortedFunc(slices.Values(all), time.Time.Compare)
	})
	return arrivals
}

// Rest precedes an attempt. After a failed one, it lets the tree run for as long as that has paused the trees.
func (p *Party) Rest(ctx context.Context) {
	if p == nil {
		return
	}
	p.b.mu.Lock()
	until := p.b.restEnds
	p.b.mu.Unlock()
	wait.Sleep(ctx, time.Until(until))
}

// Poised waits until all trees can be frozen at once, so that none pauses while another prepares its dump.
func (p *Party) Poised(ctx context.Context) error {
	_, err := p.meet(ctx, allPoised, maxUnready, time.Now())
	return p.breakIfLate(err)
}

// Frozen says that the tree has stood still since at, and waits until all do.
func (p *Party) Frozen(ctx context.Context, at time.Time) (err error) {
	p.b.mu.Lock()
	if p.b.attempt == p.attempt && p.b.frozenAt.IsZero() {
		p.b.frozenAt = at
	}
	p.b.mu.Unlock()
	p.own = at
	p.shared, err = p.meet(ctx, allFrozen, maxStill, at)
	return err
}

// Dumped says that the tree's dump has succeeded, and waits until all have: until then another may need a new attempt. It goes
// on without a slow one, unless that one's dump may change its files.
func (p *Party) Dumped(ctx context.Context) error {
	if p.SharesFiles {
		return p.awaitSharers(ctx, allDumped)
	}
	_, err := p.meet(ctx, allDumped, maxStill, time.Now())
	if !errors.Is(err, errLate) {
		return err
	}
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	if p.b.attempt > p.attempt {
		return err
	}
	p.b.resumed = true
	return nil
}

// Copied says that the tree's files are copied, and returns the instant of its point. With SharesFiles it waits until those
// of all are, because the tree would change them.
func (p *Party) Copied(ctx context.Context) (time.Time, error) {
	var err error
	if p.SharesFiles {
		err = p.awaitSharers(ctx, allCopied)
	} else {
		p.member.Contribute(allCopied, time.Now())
	}
	if p.shared.IsZero() {
		return p.own, err
	}
	return p.shared, err
}

// awaitSharers waits at a point for trees that have files in common with this one. If they do not come, its copy of those
// files may differ from theirs, so its point must not pass for one of their instant.
func (p *Party) awaitSharers(ctx context.Context, at Point) error {
	last, err := p.meet(ctx, at, maxShared, time.Now())
	if last.IsZero() {
		p.shared = time.Time{}
	}
	return p.breakIfLate(err)
}

// errLate ends a tree's wait for the others.
var errLate = errors.New("not all services were")

// meet waits at a point for a limited time, and returns the latest time that a tree has brought. That is zero unless all
// have come.
func (p *Party) meet(ctx context.Context, at Point, limit time.Duration, own time.Time) (time.Time, error) {
	limited, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("%w %s within %s", errLate, at, limit))
	defer cancel()
	last, err := Pool(limited, p.member, at, own, func(all []time.Time) time.Time { return slices.MaxFunc(all, time.Time.Compare) })
	switch {
	case errors.Is(err, ErrLeft):
		return last, nil
	case errors.Is(err, ErrAgain), errors.Is(err, errLate):
		return last, errs.New(errs.Failed, "%w: %w", err, migration.ErrMoment)
	}
	return last, err
}

// breakIfLate is for waits so long that another attempt would not help.
func (p *Party) breakIfLate(err error) error {
	if !errors.Is(err, errLate) {
		return err
	}
	p.b.breakFor(nil, fmt.Errorf("%w: %w", ErrOutOfStep, err))
	return nil
}

// Failed ends the tree's attempt with an error. After an ErrMoment all trees begin another, if they have any left. Otherwise the
// barrier breaks.
func (p *Party) Failed(err error) {
	switch {
	case p == nil:
	case !errors.Is(err, migration.ErrMoment):
		p.Fail(err)
	case p.b.repeats(p.attempt) && p.member.Again(allDumped):
		p.attempt++
	default:
		p.b.breakFor(p, fmt.Errorf("%w: %s: %w", ErrOutOfStep, p.name, err))
	}
}

// repeats reports whether a failed attempt is followed by another. The tree that fails first decides that for all.
func (b *Instant) repeats(failed int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if failed < b.attempt {
		return true
	}
	var paused time.Duration
	if !b.frozenAt.IsZero() {
		paused = time.Since(b.frozenAt)
	}
	b.frozenAt = time.Time{}
	b.lost += paused
	b.restEnds = time.Now().Add(paused)
	if b.resumed || b.attempt+1 == maxAttempts || b.lost >= maxLost {
		return false
	}
	b.attempt++
	return true
}

// Whole signals that the tree's point is stored, and waits until all are. It fails with ErrAlone if they do not share an
// instant.
func (p *Party) Whole(ctx context.Context) error {
	if p == nil {
		return nil
	}
	err := p.member.Wait(ctx, allStored)
	if err == nil {
		return nil
	}
	if !errors.Is(err, ErrLeft) {
		return errors.Join(ErrAlone, err)
	}
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	return p.b.cause
}

// Fail breaks the barrier because this tree's point has failed.
func (p *Party) Fail(err error) {
	if p != nil {
		p.b.breakFor(p, fmt.Errorf("%s: %w", p.name, err))
	}
}

// Explain returns why the tree's point has failed with err. If that has broken the barrier, it is what Whole tells the
// others, so that all report one fault in the same words.
func (p *Party) Explain(err error) error {
	if p == nil {
		return err
	}
	p.b.mu.Lock()
	defer p.b.mu.Unlock()
	if p.b.culprit == p {
		return p.b.cause
	}
	return err
}

func (b *Instant) breakFor(culprit *Party, cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cause != nil {
		return
	}
	b.culprit = culprit
	b.cause = fmt.Errorf("%w: %w", ErrAlone, cause)
	for _, p := range b.parties {
		p.member.Leave()
	}
}
