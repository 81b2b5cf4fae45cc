package session

import (
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer"
	"drover/worker/internal/session/cutover"
	"drover/worker/internal/tree"
)

// sendsWithin is how long sending a frozen tree may stall before the cut-over is cancelled.
const sendsWithin = time.Minute

// errLate cancels a cut-over that has exceeded its strict deadline.
var errLate = errors.New("the tree has been frozen for too long")

// cost is the time taken to send one part of a frozen tree.
type cost struct {
	what string
	took time.Duration
}

// spent records a part's cost if it is the highest so far.
func (s *source) spent(what string, took time.Duration) {
	if took > s.costly.took {
		s.costly = cost{what, took}
	}
}

// cutOver freezes the tree and sends the rest. The strict deadline or a stalled stream cancels it, and the tree then
// resumes here.
func (s *source) cutOver(ctx context.Context) error {
	ctx, s.callOff = context.WithCancelCause(ctx)
	defer s.callOff(nil)
	defer context.AfterFunc(ctx, s.out.cut)()
	go s.watchSending(ctx)
	err := s.freeze(ctx)
	if err == nil {
		err = s.stage(ctx)
	}
	switch why := context.Cause(ctx); {
	case err == nil:
		return nil
	case errors.Is(err, errLate) || errors.Is(why, errLate):
		s.early.end() // lets it record its cost
		return errs.New(errs.Refused, "the cut-over of %s was called off: it would take much longer than the %s allowed; the slowest part was %s, at %s so far",
			s.req.Spec.Name, s.limits.Downtime, s.costly.what, s.costly.took.Round(time.Millisecond)).
			WithNext("%s", cutover.Predict(s.rounds, s.progress().PagesTotal, s.costs()).Advice(s.limits.Downtime))
	case errs.KindOf(why) == errs.Timeout:
		return why
	}
	return err
}

// startDeadline starts the timer that cancels the cut-over when the blackout exceeds the strict limit.
func (s *source) startDeadline() {
	if most := s.limits.Longest(); most > 0 {
		s.late = time.AfterFunc(most, func() { s.callOff(errLate) })
	}
}

// stopDeadline stops that timer and reports whether the deadline was met.
func (s *source) stopDeadline() bool { return s.late == nil || s.late.Stop() }

// watchSending cancels the cut-over if the target stops acknowledging pending data.
func (s *source) watchSending(ctx context.Context) {
	var still tree.Stillness
	within := s.host.stillFor(sendsWithin)
	for wait.Sleep(ctx, lookRunning) {
		beats := uint64(0)
		// The target acknowledges only every AckEvery bytes and at the end of the stream.
		if now := s.out.Progress(); now.WaitingBytes >= transfer.AckEvery || now.WaitingBytes > 0 && s.finishing.Load() {
			beats = now.AckedBytes + 1
		}
		if still.Look(beats, time.Now()) >= within {
			s.callOff(errs.New(errs.Timeout, "%s has taken nothing of the frozen tree for %s", s.req.Target.Host, within).WithNext("check the network between the two hosts"))
			return
		}
	}
}
