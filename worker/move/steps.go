package move

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/barrier"
	"drover/worker/move/rules"
)

// run executes a program until it ends or an op fails, and returns the failed op.
func (s *session) run(ctx context.Context, p rules.Program) (rules.Op, error) {
	for _, op := range p {
		err := s.step(ctx, op)
		if err == nil {
			continue
		}
		var goesOn bool
		instead := s.onFailure(err, func(st *rules.Session) (p rules.Program) {
			p, goesOn = st.Else(op, err)
			return p
		})
		if !goesOn {
			s.tryAll(ctx, instead)
			return op, err
		}
		s.log.Warn("op failed; using its fallback", "op", op.String(), "error", err)
		if op, err := s.run(ctx, instead); err != nil {
			return op, err
		}
	}
	return 0, nil
}

// tryAll executes a program as far as possible, ignoring ctx's cancellation. After a failure it skips only the ops that
// need all earlier ones.
func (s *session) tryAll(ctx context.Context, p rules.Program) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
	defer cancel()
	failed := false
	for _, op := range p {
		if failed && op.NeedsAll() {
			continue
		}
		if err := s.step(ctx, op); err != nil {
			failed = true
			s.log.Error("clean-up op failed", "op", op.String(), "error", err)
		}
	}
}

func (s *session) step(ctx context.Context, op rules.Op) error {
	s.halt(op)
	s.update(func(st *rules.Session) { st.Begin(op) })
	// A Tell op marks itself as done when it publishes its event. Marking it again could overwrite what a background
	// goroutine has recorded since, such as the exit of the tree.
	if err := s.do(ctx, op); err != nil || op.Tells() {
		return err
	}
	s.update(func(st *rules.Session) { st.Done(op, s.ruling.Verdict) })
	return nil
}

// do executes the ops common to both sides and passes the others to the side.
func (s *session) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.EndWork:
		s.stop()
		return s.awaitWork(ctx)
	case rules.AwaitWork:
		return s.awaitWork(ctx)
	case rules.WriteOpen:
		return s.write(op, forJournal(s.req))
	case rules.WriteVerdict, rules.WriteRuled:
		return s.write(op, s.currentRuling())
	case rules.WriteEnded: // opening failed
		return s.write(op, rules.Ruling{Verdict: migration.Abort, Epoch: s.req.Epoch})
	case rules.WriteOpened, rules.WriteFreeze, rules.WriteThawed, rules.WriteHold, rules.WriteServes, rules.WriteConfirm, rules.WriteConfirmed:
		return s.write(op, nil)
	case rules.TellOpen:
		s.publishStep(op, "opened")
	case rules.TellVerdict:
		s.publishStep(op, "verdict "+string(s.currentRuling().Verdict))
	case rules.TellUndone, rules.TellDone:
		s.publishStep(op, "")
		s.host.freeMemoryIfIdle()
	case rules.TellFailed:
		s.publishFailure()
	default:
		return s.side.do(ctx, op)
	}
	return nil
}

// currentRuling returns the verdict that is being carried out.
func (s *session) currentRuling() rules.Ruling {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ruling
}

// publishFailure publishes why the session cannot continue.
func (s *session) publishFailure() {
	s.mu.Lock()
	err := s.failed
	s.mu.Unlock()
	s.log.Error("session failed", "error", err)
	s.event(err.Error(), func(st *rules.Session) {
		st.Done(rules.TellFailed, st.Verdict)
		st.Error = err.Error()
		st.Next = errs.NextOf(err)
		st.Kind = errs.KindOf(err).String()
	})
}

// noteNotLive notes that a dump or a restore has failed with err, unless it was called off, or the cause is the link or
// another member of the set. It returns err.
func (s *session) noteNotLive(ctx context.Context, err error) error {
	isOthers := errors.Is(err, barrier.ErrLeft) || errors.Is(err, barrier.ErrAgain) || errs.KindOf(err) == errs.Unavailable
	if err != nil && ctx.Err() == nil && !isOthers {
		s.update(func(st *rules.Session) { st.NotLive = true })
	}
	return err
}

// publishStep publishes that op's step has been reached.
func (s *session) publishStep(op rules.Op, note string) {
	s.event(note, func(st *rules.Session) {
		st.Done(op, s.ruling.Verdict)
		if s.digest != "" {
			st.Digest = s.digest
		}
	})
}

// write writes an op's record into the journal.
func (s *session) write(op rules.Op, data any) error {
	r, err := op.Record(s.req.Migration, data)
	if err != nil {
		return err
	}
	return s.host.cfg.Journal.Append(r)
}
