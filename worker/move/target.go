package move

import (
	"context"
	"errors"
	"sync"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/host/pace"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// target is the side that receives the tree. It lets the tree run only on a verdict. It does what live and cold moves
// have in common, and leaves the rest to its strategy.
type target struct {
	*session
	strategy      targetStrategy
	final         migration.FinalState
	reservation   *service.Reservation
	sharesVolumes bool  // the tree has volumes in common with other members of its set
	pacer         pacer // active until the verdict

	channels chan *channel // page channels, from servePages to receive
	pid      int           // the root's pid, once the tree is restored
	heldAt   files.Moment  // when the restored tree was held; zero if unknown
	frozeAt  time.Time     // when the source's tree was frozen

	copied  chan struct{} // closed when the copy is complete or given up
	settled chan struct{} // closed when a verdict has been acted on
	once    sync.Once     // closes settled

	// guarded by the session's lock
	releasedAt time.Time // when the tree was released
	blackout   time.Duration
}

// targetStrategy is what a target does differently in a live move (liveTarget) and a cold one (coldTarget).
type targetStrategy interface {
	// prepare is called before the reservation is made. An error refuses the move.
	prepare() error
	// work receives the copy and makes it ready for COMMIT.
	work(ctx context.Context) error
	// resume is called in place of prepare and work when a restarted worker has found the reservation. It runs program.
	resume(ctx context.Context, program rules.Program)
	// do executes Receive, TellHeld, TellReleased, Discard, and the ops that only this kind of move has.
	do(ctx context.Context, op rules.Op) error
	// incompleteLocked returns what the tree still lacks here, or nil. Until it is nil, the source is not ended.
	incompleteLocked() *workerapi.Filling
}

// newTarget makes s the target of its migration.
func newTarget(s *session) *target {
	t := &target{
		session: s, final: s.snapshot().Final, pacer: pacer{pressAt: halfDeadline(s.req.Options)},
		channels: make(chan *channel), settled: make(chan struct{}), copied: make(chan struct{}),
	}
	if s.req.Options.IsCold() {
		t.strategy = &coldTarget{t: t}
	} else {
		t.strategy = newLiveTarget(t)
	}
	s.side = t
	s.asTarget = t
	return t
}

func (t *target) work(ctx context.Context) error {
	defer close(t.copied)
	return t.strategy.work(ctx)
}

// do executes the ops that all targets have, and passes the others to the strategy.
func (t *target) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Reserve:
		return t.reserve(ctx)
	case rules.TellStaged:
		t.publishStep(op, "")
	case rules.WriteHeld:
		t.heldAt = files.Now()
		return t.write(op, rules.Held{Pid: t.pid, Digest: t.snapshot().Digest, At: t.heldAt.Wall, Uptime: t.heldAt.Uptime})
	case rules.Accept:
		if err := t.reservation.Accept(ctx, t.pid, rules.Brings(migration.Commit, t.req.Epoch), t.final == migration.Stopped); err != nil {
			return errs.Wrap(err, "accept the service")
		}
	case rules.Kill:
		return t.reservation.Kill(ctx)
	case rules.DropImages: // the tree no longer needs them
		t.host.memory.Release(t.req.Migration) // a tree that has died may not have got all its memory
		return errors.Join(t.reservation.Keep(ctx), removeImages(t.reservation.Images()))
	case rules.Deny:
		return t.deny()
	default:
		return t.strategy.do(ctx, op)
	}
	return nil
}

// reserve reserves what the tree will need.
func (t *target) reserve(ctx context.Context) (err error) {
	if err := checkSource(t.req); err != nil {
		return err
	}
	if err := t.strategy.prepare(); err != nil {
		return err
	}
	if t.reservation, err = t.makeReservation(ctx); err != nil {
		t.host.memory.Release(t.req.Migration)
		return errs.New(errs.KindOf(err), "make a reservation for the service: %w", err)
	}
	return nil
}

// makeReservation calls Reserve with the volumes that the tree shares with other members of its set.
func (t *target) makeReservation(ctx context.Context) (*service.Reservation, error) {
	c, err := t.commonVolumes(ctx)
	if err != nil {
		return nil, err
	}
	t.sharesVolumes = c != nil
	return t.host.cfg.Services.Reserve(ctx, t.req.Inventory, t.req.Epoch, t.req.Migration, c)
}

// setPriority applies the priority that the source sent.
func (t *target) setPriority(s pace.Priority) {
	t.pacer.take(t.host.cfg.Nice, s, t.reservation.Cgroup())
}

// decided signals that a verdict has been carried out.
func (t *target) decided() {
	t.once.Do(func() { close(t.settled) })
	t.pacer.end()
}

// noteRelease records that the blackout ends now.
func (t *target) noteRelease() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.releasedAt = time.Now()
	if !t.frozeAt.IsZero() {
		t.blackout = time.Since(t.frozeAt)
	}
}

// deny returns the reason why the tree cannot be released.
func (t *target) deny() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.history.state.Broken {
		return errs.New(errs.KindOf(t.failed), "the service cannot be released: %w", t.failed)
	}
	return errs.New(errs.Failed, "the service is not held here any more: %w", engine.ErrLost)
}

// discard kills whatever is left of the copy, and removes the reservation. refusal is the error of an earlier attempt to
// kill the copy, or nil; it is reported only if this one fails too.
func (t *target) discard(ctx context.Context, refusal error) error {
	t.decided()
	if err := t.setFilesAside(ctx); err != nil {
		return errs.Wrap(err, "set the copy's files aside")
	}
	if err := t.reservation.Discard(ctx); err != nil {
		return errs.New(errs.KindOf(err), "remove the copy: %w", errors.Join(err, refusal))
	}
	t.host.memory.Release(t.req.Migration)
	return nil
}

func (t *target) refreshLocked(st *workerapi.SessionState) {
	st.Pause = t.pauseSteps()
	st.FrozenFor = t.blackout
	st.ReleasedAt = t.releasedAt
	st.Filling = t.strategy.incompleteLocked()
}
