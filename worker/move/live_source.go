package move

import (
	"context"
	"errors"
	"fmt"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// liveSource is the source's strategy in a live move. It copies memory and files while the tree runs (precopy), holds
// back new connections (connectionGate), and has CRIU dump the tree (finalDump), which stays frozen until the verdict.
type liveSource struct {
	src     *source
	tracker track.Tracker // nil before connect and after stopCopying
	hold    engine.Hold   // keeps the dumped tree frozen; nil while the tree runs
	caching *caching      // set at COMMIT; nil if nothing is cached

	stopWatch func() // ends watchHold; nil while the hold is not watched

	// connect sets these. They stay nil in a session that was recovered after a restart.
	precopy *precopy
	gate    *connectionGate
	dump    *finalDump
}

func (l *liveSource) acquire(ctx context.Context) (*service.Source, error) {
	s := l.src
	return s.host.cfg.Services.Acquire(ctx, s.req.Spec.Name, s.req.Epoch, s.req.Migration)
}

func (l *liveSource) recovered(ctx context.Context, p *rules.Past) {
	l.hold = l.src.tree.Hold()
	if p.StaysFrozen() {
		l.checkHold(ctx)
		l.watchHold()
	}
}

func (l *liveSource) giveBack(ctx context.Context, epoch migration.Epoch) error {
	return l.src.tree.Return(ctx, epoch)
}

func (l *liveSource) keep(ctx context.Context) error {
	l.endWatch(ctx)
	l.src.resetConnections() // the worker may have died at COMMIT
	return l.src.tree.Keep(ctx, l.src.dir)
}

func (l *liveSource) dryRun(ctx context.Context) error { return l.precopy.dryRun(ctx) }

// connect starts tracking dirty pages, opens the stream and creates the parts of a live move.
func (l *liveSource) connect(ctx context.Context) (err error) {
	s := l.src
	if l.tracker, err = s.host.cfg.Tracker(ctx, s.req.Options.Tracker, s.tree.Tree()); err != nil {
		return errs.Wrap(err, "track dirty pages")
	}
	name := l.tracker.Name()
	if err := s.openStream(ctx, l.tracker, track.FindShared(s.tree.Tree()).Pieces()); err != nil {
		return err
	}
	if hasNewState(s.req.Inventory) { // before the pause
		if err := s.out.announceNewState(); err != nil {
			return err
		}
	}
	// Without DirtyBits, a leader of protocol.Previous takes softdirty for CRIU's pre-dump, and aborts the move.
	_, exact := track.AsExact(l.tracker)
	s.update(func(st *rules.Session) { st.Progress.DirtyBits = exact })
	if s.req.Options.Tracker == "softdirty" && name != "softdirty" {
		s.publish("using the tracker "+name+", because softdirty does not work on this host", func(*workerapi.SessionState) {})
	}
	l.gate = &connectionGate{s: s.session, network: s.tree, background: &s.ending}
	l.precopy = &precopy{
		s: s.session, limits: s.limits, tree: s.tree, out: s.out, priority: s.priority, capture: s.capture, files: s.files,
		throttle: throttler{s: s.session}, forecaster: forecaster{s: s.session, tree: s.tree, out: s.out},
	}
	l.dump = &finalDump{src: s, precopy: l.precopy, gate: l.gate}
	return nil
}

func (l *liveSource) do(ctx context.Context, op rules.Op) (err error) {
	switch op {
	case rules.Copy:
		return l.precopy.run(ctx, l.src.set.member, l.src.mayFreeze)
	case rules.Dump:
		return l.dumpAndHold(ctx)
	case rules.SendRest:
		return l.src.sendingRest(l.dump.sendRest(ctx))
	case rules.Finish:
		if !l.src.pause.stopDeadline() {
			return errLate
		}
		return l.src.finish(ctx, l.precopy.caughtUp)
	case rules.StopCopying:
		l.stopCopying()
		return nil
	case rules.AnswerNo:
		if l.hold != nil && l.src.currentRuling().Verdict != migration.Undecided {
			l.src.awaitServers(ctx, l.src.coldMembers())
		}
		l.endWatch(ctx)
		l.src.takeBack()
		if l.hold != nil {
			err = l.hold.Abort(ctx)
		}
	case rules.EndTree:
		l.endWatch(ctx)
		l.src.resetConnections() // the worker may have died at COMMIT
		err = engine.ErrLost     // the keeper lost the hold; the frozen cgroup still holds the tree
		if l.hold != nil {
			_, err = l.hold.Commit(ctx)
		}
		if err != nil {
			l.src.silenceConnections()
		}
	default:
		return errs.New(errs.Failed, "a source cannot %s", op)
	}
	return errs.Wrap(err, "%s", doing[op])
}

// freeze dumps the tree and returns with it held. If no dump reaches its hold, the tree keeps running.
func (l *liveSource) freeze(ctx context.Context) (err error) {
	defer l.src.set.awaitVerdict(ctx)
	l.src.tree.HoldChecks(ctx) // before any gate is shut, because a running check may connect to another member
	if err := l.src.set.wait(ctx, allGranted); err != nil {
		return err
	}
	l.gate.holdRequests()
	defer func() {
		if err != nil || l.src.set.alone() { // in a set stopCopying opens it, because another member may not be dumped yet
			l.gate.open()
		}
	}()
	if err := l.src.set.awaitStops(ctx); err != nil { // a member that stops may still connect to this one
		return err
	}
	l.gate.shut(l.src.set)
	var dumpErr error
	err = l.src.capture.Retry(ctx, func() error {
		if err := l.gate.drain(ctx); err != nil {
			return err
		}
		_, dumpErr = l.src.run(ctx, rules.Freezing)
		return dumpErr
	}, l.mayFreezeAgain)
	if errors.Is(err, dumpErr) {
		return l.src.noteNotLive(ctx, err)
	}
	return err
}

// mayFreezeAgain reports whether another attempt can follow one that has failed for the moment, and prepares it.
func (l *liveSource) mayFreezeAgain(failed int, err error) bool {
	if !l.precopy.isLazy() || !l.src.set.member.Again(allClear) { // a full dump has already streamed pages
		return false
	}
	l.gate.divert(service.Diversion.Requests)
	l.src.publish(fmt.Sprintf("freeze attempt %d failed, retrying: %s", failed, err), func(*workerapi.SessionState) {})
	return true
}

// dumpAndHold dumps the tree once and returns with it held. After an error the tree runs, unless the dump could not be
// undone; the state's Holds is then set.
func (l *liveSource) dumpAndHold(ctx context.Context) error {
	l.src.liftLimit()
	if _, err := l.src.set.waitAndInspect(ctx, allDrained); err != nil {
		return err
	}
	hold, err := l.dump.run(ctx)
	l.hold = hold
	l.src.update(func(st *rules.Session) { st.Holds = hold != nil })
	if err != nil {
		if hold == nil {
			l.src.pause.stopDeadline()
			l.src.setFrozen(time.Time{})
		}
		return errs.New(errs.KindOf(err), "dump %s: %w", l.src.req.Spec.Name, err)
	}
	// The freeze began no later than the engine reported it. The engine's figure may show that it began earlier, but must
	// not make it later: the figure leaves out the hooks that have run since the engine finished.
	f := hold.Stats().Frozen
	reported := l.src.snapshot().FrozenAt
	if began := time.Now().Add(-f); f > 0 && (reported.IsZero() || began.Before(reported)) {
		l.src.setFrozen(began)
	}
	l.watchHold()
	return nil
}

func (l *liveSource) explainLate() error {
	l.src.capture.StopCopying() // so that the background sender records its cost
	s, slowest := l.src, l.src.pause.slowest
	return errs.New(errs.Refused, "the cut-over of %s was called off: it would take much longer than the %s allowed; the slowest part was %s, at %s so far",
		s.req.Spec.Name, s.limits.Downtime, slowest.what, slowest.took.Round(time.Millisecond)).
		WithNext("%s", l.precopy.predict().Advice(s.limits.Downtime))
}

// committed starts caching the pages of a tree that is going to be killed.
func (l *liveSource) committed() {
	if s := l.src; l.caching == nil && s.final == migration.Dead && s.host.cfg.Stores.Keep > 0 {
		l.caching = startCaching(s.session, s.dumpDir(), s.tree)
	}
}

// stopCopying stops the stream, the tracker and every other reader of the tree's memory, without affecting the tree.
// Steps that are slow with much memory or a dead link run in the background, because the tree may still be frozen.
func (l *liveSource) stopCopying() {
	l.src.host.bandwidth.leave(l.src.req.Migration)
	l.caching.end()
	l.src.cutStream()
	tracker := l.tracker
	l.tracker = nil // a second call must not close it again
	if l.dump != nil {
		l.gate.open()
	}
	l.src.ending.Go(func() {
		l.src.closeStream()
		if tracker == nil {
			return
		}
		if err := tracker.Close(); err != nil {
			l.src.log.Warn("tracker not detached", "error", err)
		}
	})
}
