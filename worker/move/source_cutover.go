package move

import (
	"context"
	"errors"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
	"drover/worker/restore"
)

// sendsWithin is how long sending a frozen tree may stall before the cut-over is cancelled.
const sendsWithin = time.Minute

// cutOver freezes the tree and sends the rest. The strict deadline or a stalled stream cancels it, and the tree then
// resumes here.
func (s *source) cutOver(ctx context.Context) error {
	ctx, s.pause.cancel = context.WithCancelCause(ctx)
	defer s.pause.cancel(nil)
	defer context.AfterFunc(ctx, s.out.cut)()
	go s.watchSending(ctx)
	err := s.strategy.freeze(ctx)
	if err == nil {
		err = s.stage(ctx)
	}
	switch why := context.Cause(ctx); {
	case err == nil:
		return nil
	case errors.Is(err, errLate) || errors.Is(why, errLate):
		return s.strategy.explainLate()
	case errs.KindOf(why) == errs.Timeout:
		return why
	}
	return err
}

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

// finish ends the stream and waits until the target confirms that it has everything. caughtUp lists the rounds just
// before the freeze, which have not been published yet.
func (s *source) finish(ctx context.Context, caughtUp []workerapi.Round) error {
	at := s.snapshot().FrozenAt
	s.finalRound(at, caughtUp)
	s.pause.finishing.Store(true)
	status := sourceStatus{FrozenFor: time.Since(at), RanFor: at.Sub(s.priority.sentAt)}
	if waiting := s.tree.Datagrams(); waiting.Count > 0 {
		status.Datagrams = &waiting
	}
	digest, err := s.out.finish(ctx, status)
	if err != nil {
		return errs.Wrap(err, "stage %s on %s", s.req.Spec.Name, s.req.Target.Host)
	}
	s.update(func(*rules.Session) { s.digest = digest })
	return nil
}

// finalRound reports the catch-up rounds and the pass in the freeze.
func (s *source) finalRound(frozenAt time.Time, caughtUp []workerapi.Round) {
	cost := s.out.FinalReport()
	s.publishProgress(func(p *workerapi.Progress) {
		final := workerapi.Round{Final: true, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(frozenAt)}
		p.Rounds = slices.Clip(p.Rounds)
		for i, r := range append(caughtUp, final) {
			r.N = p.Round + 1 + i
			p.Rounds = append(p.Rounds, r)
			p.PagesSent += r.PagesSent
			p.PagesFound += r.PagesFound
			p.WireBytes += r.WireBytes
		}
		p.Round += len(caughtUp)
	})
}

// watchSending cancels the cut-over if the target stops acknowledging pending data.
func (s *source) watchSending(ctx context.Context) {
	var still restore.Stillness
	within := s.host.stillFor(sendsWithin)
	for wait.Sleep(ctx, restore.PollRunning) {
		beats := uint64(0)
		// The target acknowledges only every AckEvery bytes and at the end of the stream.
		if now := s.out.Progress(); now.WaitingBytes >= transfer.AckEvery || now.WaitingBytes > 0 && s.pause.finishing.Load() {
			beats = now.AckedBytes + 1
		}
		if still.Look(beats, time.Now()) >= within {
			s.pause.cancel(errs.New(errs.Timeout, "%s has taken nothing of the frozen service for %s", s.req.Target.Host, within).WithNext("check the network between the two hosts"))
			return
		}
	}
}
