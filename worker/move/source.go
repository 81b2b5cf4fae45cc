package move

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/capture"
	"drover/worker/host/pace"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// source is the side that has the tree. It gives the tree up only on a verdict. It does what live and cold moves have
// in common, and leaves the rest to its strategy.
type source struct {
	*session
	strategy sourceStrategy
	limits   Limits
	final    migration.FinalState
	dir      string // this migration's images, on tmpfs
	tree     *service.Source
	pacer    pacer
	pause    pauseTimer

	// openStream sets these. They stay nil in a session that was recovered after a restart, which sends nothing.
	out      *outgoing
	capture  *capture.Capture
	priority *sourcePriority
	files    *fileSender
	set      *sourceSet

	mayFreeze chan struct{}  // closed by CutOver
	once      sync.Once      // closes mayFreeze
	noted     chan error     // delivers the result of WriteFrozen, which runs in the background
	ending    sync.WaitGroup // clean-up that a frozen tree must not wait for
	thawedAt  time.Time      // when the tree ran again; guarded by the session's lock
}

// sourceStrategy is what a source does differently in a live move (liveSource) and a cold one (coldSource).
type sourceStrategy interface {
	// acquire takes the tree from its host for this migration.
	acquire(ctx context.Context) (*service.Source, error)
	// recovered is called in place of acquire when a restarted worker has found the tree.
	recovered(ctx context.Context, p *rules.Past)
	// connect prepares for copying. It calls source.openStream.
	connect(ctx context.Context) error
	// dryRun makes real rounds and publishes a forecast from them. The tree keeps running.
	dryRun(ctx context.Context) error
	// freeze takes the tree out of service, so that its state no longer changes.
	freeze(ctx context.Context) error
	// explainLate returns the error for a cut-over that pauseTimer's deadline has cancelled.
	explainLate() error
	// committed is called once COMMIT has been carried out.
	committed()
	// keep replaces the end of the tree, whose copy has died on the target.
	keep(ctx context.Context) error
	// giveBack returns the tree to its host after a rollback. The workload then runs here.
	giveBack(ctx context.Context, epoch migration.Epoch) error
	// do executes Copy, SendRest, Finish, StopCopying, and the ops that only this kind of move has.
	do(ctx context.Context, op rules.Op) error
}

// newSource makes s the source of its migration.
func newSource(s *session) *source {
	src := &source{
		session: s, limits: limitsOf(s.req.Options), final: s.snapshot().Final, pacer: pacer{pressAt: halfDeadline(s.req.Options)},
		mayFreeze: make(chan struct{}), noted: make(chan error, 1), dir: s.host.imagesOf(s.req.Migration),
	}
	if s.req.Options.IsCold() {
		src.strategy = &coldSource{src: src}
	} else {
		src.strategy = &liveSource{src: src}
	}
	s.side = src
	s.asSource = src
	return src
}

// dumpDir returns the directory of the final dump's images.
func (s *source) dumpDir() string { return filepath.Join(s.dir, "dump") }

// acquire takes the tree from its host, together with the directories that the doctor has discovered.
func (s *source) acquire(ctx context.Context) (err error) {
	if s.tree, err = s.strategy.acquire(ctx); err != nil {
		return errs.Wrap(err, "acquire the service for the migration")
	}
	if err := s.tree.CheckNamed(s.req.Spec.Named()); err != nil {
		return err
	}
	return s.tree.AddFound(ctx, s.req.Spec.Found())
}

// connect checks that the tree is in the state in which its move was admitted, and connects to the target.
func (s *source) connect(ctx context.Context) error {
	arrivesStopped := s.req.Inventory.Paused && s.req.Options.FinalState == migration.Stopped
	if s.tree.Paused() && !arrivesStopped && !s.req.DryRun {
		return errs.New(errs.Conflict, "%s is stopped, and was not when its move was admitted", s.req.Spec.Name).
			WithNext("try again, or first: drover continue %s", s.req.Spec.Name)
	}
	return s.strategy.connect(ctx)
}

// openStream opens the stream to the target, and creates the capture and the other parts that write to it. shared lists the
// tree's shared memory. It and tracker are nil if no memory is sent.
func (s *source) openStream(ctx context.Context, tracker track.Tracker, shared []track.Piece) (err error) {
	if s.out, err = s.newOutgoing(ctx, s.host.ctx); err != nil {
		return err
	}
	s.priority = &sourcePriority{s: s.session, tree: s.tree, out: s.out, pacer: &s.pacer}
	sink := &streamSink{out: s.out, pacer: &s.pacer, repay: func() { s.host.memory.Repay(s.req.Migration) }}
	s.capture = s.newCapture(tracker, sink)
	s.files = &fileSender{s: s.session, tree: s.tree, out: s.out, capture: s.capture, sink: sink, pause: &s.pause}
	s.set = &sourceSet{s: s.session, tree: s.tree}
	if err := s.out.announceShared(shared); err != nil {
		return errs.Wrap(err, "send the list of shared memory")
	}
	own := max(0, s.req.Options.Resolved().Bandwidth)
	s.host.bandwidth.join(s.req.Migration, own, s.setLimit)
	kept := s.out.Progress().PagesKept
	s.update(func(st *rules.Session) {
		p := &st.Progress
		p.Bandwidth = own
		p.PagesKept = kept
		p.Compression = s.req.Options.Compression
		if tracker != nil {
			p.Tracker = tracker.Name()
		}
	})
	return nil
}

// newCapture returns the capture of the tree.
func (s *source) newCapture(tracker track.Tracker, sink *streamSink) *capture.Capture {
	subject := s.tree.Subject()
	subject.Tracker = tracker
	subject.Log = s.log
	c := capture.New(subject, sink)
	c.Level = slog.LevelInfo
	c.OnCost = s.pause.spent
	c.Lend = func(need int64) int64 { return s.host.memory.Lend(s.req.Migration, leastDigests, need) }
	return c
}

// awaitEnding waits for the clean-up in the background, and completes it. The tree is not frozen any more, or never will run.
func (s *source) awaitEnding() {
	s.ending.Wait()
	if s.capture != nil {
		s.capture.Close()
	}
}

// cutStream makes all writes to the stream fail at once, if there is a stream.
func (s *source) cutStream() {
	if s.out != nil {
		s.out.cut()
	}
}

// closeStream frees the stream after cutStream. That can be slow, so callers run it in the background.
func (s *source) closeStream() {
	if s.out != nil {
		s.capture.StopCopying()
		s.files.awaitAsk() // the tree's files must not be closed while Ask uses them
		s.out.Close()
	}
}

// work copies while the tree runs, freezes it once that is allowed, and sends the rest.
func (s *source) work(ctx context.Context) error {
	s.set.member = s.host.sets.Join(s.req.Migration, s.req.With)
	defer s.set.member.Leave()
	defer context.AfterFunc(ctx, s.out.cut)()
	defer s.pacer.end()
	defer context.AfterFunc(ctx, s.pacer.end)()
	if err := s.priority.set(s.priority.ordinary()); err != nil {
		return err
	}
	if err := s.set.shareVolumes(ctx); err != nil {
		return err
	}
	if err := s.files.supply(ctx); err != nil {
		return err
	}
	if s.req.DryRun {
		return s.strategy.dryRun(ctx)
	}
	if err := s.files.sendImage(ctx); err != nil {
		return err
	}
	defer func() { s.files.startFiles = nil }() // ended sessions are kept, and these may be megabytes
	s.files.watchFirewall()
	if err := s.files.sendAttached(ctx); err != nil {
		return err
	}
	if err := s.files.offerLocal(ctx); err != nil { // after the accounts, which own the files
		return err
	}
	if _, err := s.run(ctx, rules.Copying); err != nil {
		return err
	}
	if err := s.priority.set(pace.Hurrying); err != nil {
		return err
	}
	if err := s.cutOver(ctx); err != nil {
		return err
	}
	// Leaving the set sooner would fail the members that wait at this barrier. An error means that another member has
	// failed, which leads to ABORT anyway.
	_ = s.set.member.Wait(ctx, allDumped)
	return nil
}

// do executes one of the source's ops.
func (s *source) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Lend:
		return s.acquire(ctx)
	case rules.Connect:
		return s.connect(ctx)
	case rules.Disarm:
		return s.tree.Disarm(ctx)
	case rules.WriteFrozen: // while the rest is sent
		at := s.snapshot().FrozenAt
		go func() { s.noted <- s.write(op, rules.Frozen{At: at}) }()
	case rules.AwaitFrozen:
		return s.sendingRest(<-s.noted)
	case rules.TellFrozen, rules.TellStaged:
		s.publishStep(op, s.recoveryNote)
	default:
		return s.settle(ctx, op)
	}
	return nil
}

// settle executes the ops that follow a verdict or a restart, and passes all others to the strategy.
func (s *source) settle(ctx context.Context, op rules.Op) (err error) {
	switch op {
	case rules.Unfence:
		err = s.tree.Unfence(ctx)
	case rules.Thaw:
		if err = s.tree.Thaw(ctx); err == nil {
			s.update(func(*rules.Session) { s.thawedAt = time.Now() })
		}
	case rules.Return:
		s.awaitEnding()
		s.host.Forget(s.req.Spec.Name) // the tree stays here
		err = s.strategy.giveBack(ctx, max(s.currentRuling().Epoch, s.req.Epoch))
	case rules.Kill:
		err = s.tree.Engine().Kill(ctx, s.tree.Tree())
	case rules.Freeze:
		err = s.tree.Freeze(ctx)
	case rules.Fence:
		err = s.tree.Fence(ctx)
	case rules.Leave:
		s.awaitEnding()
		if s.snapshot().Kept {
			err = s.strategy.keep(ctx)
			break
		}
		if err = s.tree.Leave(ctx, s.final); err == nil && s.final == migration.Dead {
			s.remindPeers()
		}
	case rules.DropImages:
		return removeImages(s.dir)
	default:
		return s.strategy.do(ctx, op)
	}
	return errs.Wrap(err, "%s", doing[op])
}

// doing describes ops in error messages.
var doing = map[rules.Op]string{
	rules.AnswerNo: "resume the service", rules.Unfence: "unfence the service's address", rules.Thaw: "thaw the service", rules.Return: "return the service",
	rules.EndTree: "end the service's hold", rules.Kill: "kill the service", rules.Freeze: "keep the service frozen", rules.Fence: "keep the service's address fenced",
	rules.Leave: "leave the service",
}

// allowFreeze implements CutOver.
func (s *source) allowFreeze(epoch migration.Epoch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.history.state
	if st.Step == workerapi.StepFailed && s.failed != nil {
		return errs.New(errs.KindOf(s.failed), "migration %s of %s has failed: %w", st.Migration, st.Workload, s.failed)
	}
	if err := st.CutOver(epoch); err != nil {
		return err
	}
	s.once.Do(func() { close(s.mayFreeze) })
	return nil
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
	s.history.state.Progress.Limit = bytesPerSecond
}

// liftLimit ends all bandwidth limits, because the workload is about to pause until the rest has arrived.
func (s *source) liftLimit() {
	s.host.bandwidth.leave(s.req.Migration)
	s.setLimit(0)
}

func (s *source) refreshLocked(st *workerapi.SessionState) {
	st.Pause = s.pauseSteps()
	switch {
	case st.FrozenAt.IsZero():
		st.FrozenFor = 0
	case s.thawedAt.IsZero():
		st.FrozenFor = time.Since(st.FrozenAt)
	default:
		st.FrozenFor = s.thawedAt.Sub(st.FrozenAt)
	}
}
