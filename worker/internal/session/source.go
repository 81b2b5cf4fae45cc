package session

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/meeting"
	"drover/worker/internal/session/cutover"
	"drover/worker/internal/tree"
	"drover/worker/internal/tree/pairs"
	"drover/worker/session/rules"
)

// source is the side that has the tree. It gives the tree up only on a verdict.
type source struct {
	*session
	limits cutover.Limits
	final  migration.FinalState
	tree   tree.SourceTree
	dir    string // this migration's images, on tmpfs

	pacer     pacer
	priority  pace.Priority
	told      time.Time // when the priority was last sent
	tracker   track.Tracker
	rounds    []cutover.Round   // the latest finished rounds
	caughtUp  []workerapi.Round // the catch-up rounds, until they are published
	lookedAt  time.Time         // when the last round began
	looked    int               // the throttle at that time, in percent
	throttle  tree.Throttle     // nil unless the user allows it
	slowed    bool              // the journal records that a throttle may be active
	out       *outgoing
	hold      engine.Hold             // from the freeze on; nil while the tree runs
	noted     chan error              // the result of WriteFrozen
	early     *early                  // sends while CRIU dumps; nil before the freeze
	callOff   context.CancelCauseFunc // cancels the cut-over
	late      *time.Timer             // the strict deadline; nil if there is none
	costly    cost                    // the slowest part of sending the frozen tree
	changed   *track.Changes          // changes since the last round, if the tracker knows them
	still     mirror.When             // the kind of file pass to make after the dump
	whole     bool                    // the engine cannot dump this tree lazily
	caching   *caching                // set at COMMIT; nil if nothing is cached
	asked     chan struct{}           // closed when the target has listed its files; nil if not asked
	finishing atomic.Bool             // the end of the stream is being sent

	gate      tree.Gate      // set just before the freeze; nil if the tree has none
	diversion tree.Diversion // likewise
	drains    int            // one for each freeze attempt

	set       *meeting.Member // set while work runs; nil if it moves alone
	order     pairs.Order     // in which the members freeze
	inCompany bool            // it has volumes in common with other members
	allStill  time.Time       // when those were frozen too
	deserted  atomic.Bool     // the freeze has failed because another member has

	mayFreeze chan struct{} // closed by CutOver
	once      sync.Once

	copyStopped bool           // stopCopying was called
	ending      sync.WaitGroup // background clean-up; see stopCopying
	thawedAt    time.Time      // when it ran again; guarded by the session's lock
}

func newSource(s *session) *source {
	return &source{
		session: s, limits: cutover.LimitsOf(s.req.Options), final: s.snapshot().Final, pacer: pacer{pressAt: halfDeadline(s.req.Options)},
		still: mirror.Still, mayFreeze: make(chan struct{}), noted: make(chan error, 1), dir: s.host.imagesOf(s.req.Migration),
	}
}

// lend borrows the tree.
func (s *source) lend(ctx context.Context) (err error) {
	if s.tree, err = s.borrow(ctx); err != nil {
		return errs.Wrap(err, "acquire the tree for the migration")
	}
	return s.tree.Files().AddFound(ctx, s.req.Spec.Found())
}

// connect creates the tracker and opens the stream to the target.
func (s *source) connect(ctx context.Context) (err error) {
	arrivesStopped := s.req.Inventory.Paused && s.req.Options.FinalState == migration.Stopped
	if s.tree.Paused() && !arrivesStopped && !s.req.DryRun {
		return errs.New(errs.Conflict, "%s is stopped, and was not when its move was admitted", s.req.Spec.Name).
			WithNext("try again, or first: drover continue %s", s.req.Spec.Name)
	}
	tracker, shared := "", []track.Piece(nil)
	if !s.cold() {
		rounds := filepath.Join(s.dir, "rounds")
		if err := os.MkdirAll(rounds, 0o700); err != nil {
			return errs.New(errs.Failed, "make image directory: %w", err)
		}
		if s.tracker, err = s.host.cfg.Tracker(ctx, s.req.Options.Tracker, s.tree, rounds); err != nil {
			return errs.Wrap(err, "track dirty pages")
		}
		tracker, shared = s.tracker.Name(), track.FindShared(s.tree.Tree()).Pieces()
	}
	if s.out, err = s.newOutgoing(ctx, s.host.ctx); err != nil {
		return err
	}
	if err := s.out.announceShared(shared); err != nil {
		return errs.Wrap(err, "send the list of shared memory")
	}
	own := max(0, s.req.Options.Resolved().Bandwidth)
	s.host.bandwidth.join(s.req.Migration, own, s.setLimit)
	kept := s.out.Progress().PagesKept
	s.update(func(st *rules.Session) {
		p := &st.Progress
		p.Bandwidth, p.PagesKept, p.Tracker, p.Compression = own, kept, tracker, s.req.Options.Compression
	})
	if s.req.Options.Tracker == "softdirty" && !s.cold() {
		s.publish("using the tracker "+tracker+", because softdirty can miss changed pages", func(*workerapi.SessionState) {})
	}
	return nil
}

// work copies while the tree runs, freezes it once that is allowed, and sends the rest.
func (s *source) work(ctx context.Context) error {
	s.set = s.host.sets.Join(s.req.Migration, s.req.With)
	defer s.set.Leave()
	defer context.AfterFunc(ctx, s.out.cut)()
	defer s.pacer.end()
	defer context.AfterFunc(ctx, s.pacer.end)()
	if err := s.setPriority(s.yielding()); err != nil {
		return err
	}
	if err := s.joinCompany(ctx); err != nil {
		return err
	}
	if err := s.supply(ctx); err != nil {
		return err
	}
	if s.req.DryRun {
		return s.dryRun(ctx)
	}
	if err := s.sendImage(ctx); err != nil {
		return err
	}
	if _, err := s.run(ctx, rules.Copying); err != nil {
		return err
	}
	if err := s.setPriority(pace.Hurrying); err != nil {
		return err
	}
	if err := s.cutOver(ctx); err != nil {
		return err
	}
	_ = s.set.Meet(ctx, allDumped) // to leave sooner would fail those that wait there; if another has failed, the verdict is ABORT
	return nil
}

// yielding returns the priority for ordinary rounds, in which the hosts' other programs come first.
func (s *source) yielding() pace.Priority {
	if s.req.Options.Policy == migration.MustMove {
		return pace.Pressing
	}
	return pace.Yielding
}

// setPriority sets the priority on both hosts.
func (s *source) setPriority(to pace.Priority) error {
	if s.priority = to; !s.pacer.take(s.host.cfg.Nice, to, s.tree.Tree().Cgroup) {
		return nil
	}
	s.told = time.Now()
	return s.out.tell(sourceStatus{Priority: &to})
}

// do executes one of the source's ops.
func (s *source) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Lend:
		return s.lend(ctx)
	case rules.Connect:
		return s.connect(ctx)
	case rules.Disarm:
		return s.tree.Disarm(ctx)
	case rules.Copy:
		if s.cold() {
			return s.copyFiles(ctx)
		}
		return s.copyRounds(ctx)
	case rules.Stop:
		return s.stopProgram(ctx)
	case rules.Dump:
		return s.dumpAndHold(ctx)
	case rules.WriteFrozen: // while the rest is sent
		at := s.snapshot().FrozenAt
		go func() { s.noted <- s.write(op, rules.Frozen{At: at}) }()
	case rules.AwaitFrozen:
		return s.sendingRest(<-s.noted)
	case rules.SendRest:
		if s.cold() {
			return s.sendingRest(s.sendLastFiles(ctx))
		}
		return s.sendingRest(s.sendRest(ctx))
	case rules.Finish:
		return s.finish(ctx)
	case rules.TellFrozen, rules.TellStaged:
		s.publishStep(op, s.takenUp)
	case rules.StopCopying:
		s.stopCopying()
	default:
		return s.settle(ctx, op)
	}
	return nil
}

// settle executes an op that follows a verdict or a restart.
func (s *source) settle(ctx context.Context, op rules.Op) (err error) {
	switch op {
	case rules.AnswerNo:
		if s.takeBack(); s.hold != nil {
			err = s.hold.Abort(ctx)
		}
	case rules.Unfence:
		err = s.tree.Network().Unfence(ctx)
	case rules.Thaw:
		if err = s.tree.Process().Thaw(ctx); err == nil {
			s.update(func(*rules.Session) { s.thawedAt = time.Now() })
		}
	case rules.Return:
		s.ending.Wait()
		s.host.Forget(s.req.Spec.Name) // the tree stays here
		err = s.giveBack(ctx, max(s.currentRuling().Epoch, s.req.Epoch))
	case rules.EndTree:
		s.resetConnections() // the worker may have died at COMMIT
		err = engine.ErrLost // the keeper lost the hold; the frozen cgroup still holds the tree
		if s.hold != nil {
			_, err = s.hold.Commit(ctx)
		}
	case rules.Kill:
		err = s.tree.Process().Engine().Kill(ctx, s.tree.Tree())
	case rules.Freeze:
		err = s.tree.Process().Freeze(ctx)
	case rules.Fence:
		err = s.tree.Network().Fence(ctx)
	case rules.Leave:
		s.ending.Wait()
		if err = s.tree.Leave(ctx, s.final); err == nil && s.final == migration.Dead {
			s.remindPeers()
		}
	case rules.DropImages:
		return removeImages(s.dir)
	default:
		return errs.New(errs.Failed, "a source cannot %s", op)
	}
	return errs.Wrap(err, "%s", doing[op])
}

// doing describes ops in error messages.
var doing = map[rules.Op]string{
	rules.AnswerNo: "resume the tree", rules.Unfence: "unfence the tree's address", rules.Thaw: "thaw the tree", rules.Return: "return the tree",
	rules.EndTree: "end the tree's hold", rules.Kill: "kill the tree", rules.Freeze: "keep the tree frozen", rules.Fence: "keep the tree's address fenced",
	rules.Leave: "leave the tree",
}

// allowFreeze implements CutOver.
func (s *source) allowFreeze(epoch migration.Epoch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.diary.state
	if st.Step == workerapi.StepFailed && s.failed != nil {
		return errs.New(errs.KindOf(s.failed), "migration %s of %s has failed: %w", st.Migration, st.Workload, s.failed)
	}
	if err := st.CutOver(epoch); err != nil {
		return err
	}
	s.once.Do(func() { close(s.mayFreeze) })
	return nil
}

// A dump can fail transiently, for example while a connection waits to be accepted. It is tried up to freezeTries
// times, and the tree runs for freezePause in between.
const (
	freezeTries = 8
	freezePause = 50 * time.Millisecond
)

// freeze dumps the tree and returns with it held. If no dump reaches its hold, the tree keeps running.
func (s *source) freeze(ctx context.Context) (err error) {
	if s.cold() {
		_, err := s.run(ctx, s.snapshot().Freezing())
		return err
	}
	defer s.awaitVerdict(ctx)
	if err := s.meet(ctx, allGranted); err != nil {
		return err
	}
	s.shutGate()
	defer func() {
		if err != nil || s.set == nil { // else stopCopying does: another member may not have been dumped yet
			s.openGate()
		}
	}()
	for try := 1; ; try++ {
		if err := s.drain(ctx); err != nil {
			return err
		}
		_, err := s.run(ctx, rules.Freezing)
		if !errors.Is(err, engine.ErrMoment) || !s.lazy() || try == freezeTries || !s.set.Again(allClear) { // a full dump may have mapped pages already
			return err
		}
		s.divert(tree.Diversion.Requests)
		s.publish(fmt.Sprintf("freeze attempt %d failed, retrying: %s", try, err), func(*workerapi.SessionState) {})
		if err := s.early.wait(ctx); err != nil { // the stream has one writer at a time
			return err
		}
		if !wait.Sleep(ctx, freezePause) {
			return ctx.Err()
		}
	}
}

// dumpAndHold dumps the tree once and returns with it held. After an error the tree runs, unless the dump could not be
// undone; the state's Holds is then set.
func (s *source) dumpAndHold(ctx context.Context) error {
	s.host.bandwidth.leave(s.req.Migration)
	s.setLimit(0)
	if _, err := s.meetAndLook(ctx, allDrained); err != nil {
		return err
	}
	hold, err := s.dump(ctx)
	s.hold = hold
	s.update(func(st *rules.Session) { st.Holds = hold != nil })
	if err != nil {
		if hold == nil {
			s.stopDeadline()
			s.setFrozen(time.Time{})
		}
		return errs.New(errs.KindOf(err), "dump %s: %w", s.req.Spec.Name, err)
	}
	if f := hold.Stats().Frozen; f > 0 {
		s.setFrozen(time.Now().Add(-f))
	}
	return nil
}

// setFrozen records when the tree was frozen. The zero time means that it runs.
func (s *source) setFrozen(at time.Time) { s.update(func(st *rules.Session) { st.Frozen(at) }) }

// stage sends what is left while the tree is held.
func (s *source) stage(ctx context.Context) error {
	op, err := s.run(ctx, rules.Staging)
	if op == rules.SendRest { // wait for WriteFrozen before any other journal write
		err = errors.Join(err, <-s.noted)
	}
	return err
}

func (s *source) sendingRest(err error) error {
	return errs.Wrap(err, "send the rest of %s", s.req.Spec.Name)
}

// finish ends the stream and waits until the target confirms that it has everything.
func (s *source) finish(ctx context.Context) error {
	if !s.stopDeadline() {
		return errLate
	}
	at := s.snapshot().FrozenAt
	s.finalRound(at)
	s.finishing.Store(true)
	digest, err := s.out.finish(ctx, sourceStatus{FrozenFor: time.Since(at), RanFor: at.Sub(s.told)})
	if err != nil {
		return errs.Wrap(err, "stage %s on %s", s.req.Spec.Name, s.req.Target.Host)
	}
	s.update(func(*rules.Session) { s.digest = digest })
	return nil
}

// stopCopying stops the stream, the tracker and every other reader of the tree's memory, without affecting the tree.
// Steps that are slow with much memory or a dead link run in the background, because the tree may still be frozen.
func (s *source) stopCopying() {
	s.host.bandwidth.leave(s.req.Migration)
	s.caching.end()
	if s.out != nil {
		s.out.cut()
	}
	out, early, tracker, asked := s.out, s.early, s.tracker, s.asked
	if s.copyStopped { // already closed, or being closed
		tracker = nil
	}
	s.copyStopped = true
	s.openGate()
	s.ending.Go(func() {
		early.end()
		if asked != nil { // the mirror must not be closed while Ask uses it
			<-asked
		}
		if out != nil {
			out.Close()
		}
		if tracker == nil {
			return
		}
		if err := tracker.Close(); err != nil {
			s.log.Warn("tracker not detached", "error", err)
		}
	})
}

// limit sets the migration's own limit.
func (s *source) limit(bytesPerSecond int64) {
	s.host.bandwidth.limit(s.req.Migration, bytesPerSecond)
	note := "the migration has no bandwidth limit of its own"
	if bytesPerSecond > 0 {
		note = fmt.Sprintf("the migration's own bandwidth limit is %d bytes a second", bytesPerSecond)
	}
	s.publish(note, func(st *workerapi.SessionState) { st.Progress.Bandwidth = bytesPerSecond })
}

// setLimit applies the effective limit, which combines the migration's and the host's.
func (s *source) setLimit(bytesPerSecond int64) {
	transfer.SetLimit(s.out.limiter, bytesPerSecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.diary.state.Progress.Limit = bytesPerSecond
}

func (s *source) refreshLocked(st *workerapi.SessionState) {
	switch {
	case st.FrozenAt.IsZero():
		st.FrozenFor = 0
	case s.thawedAt.IsZero():
		st.FrozenFor = time.Since(st.FrozenAt)
	default:
		st.FrozenFor = s.thawedAt.Sub(st.FrozenAt)
	}
}
