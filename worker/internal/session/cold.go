package session

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/session/cutover"
	"drover/worker/internal/session/sharedmem"
	"drover/worker/internal/tree"
	"drover/worker/session/rules"
)

// This file has what the two sides do in a cold move in place of tracking, dumping and restoring.

// cold reports whether the session is one of a cold move.
func (s *session) cold() bool { return s.req.Options.IsCold() }

// borrow returns the tree for the session's kind of move.
func (s *source) borrow(ctx context.Context) (tree.SourceTree, error) {
	if !s.cold() {
		return s.host.cfg.Trees.Acquire(ctx, s.req.Spec.Name, s.req.Epoch, s.req.Migration)
	}
	return s.host.cfg.Trees.AcquireCold(ctx, s.req.Spec.Name, s.req.Epoch, s.req.Migration)
}

// giveBack ends the loan of the tree, which then runs here.
func (s *source) giveBack(ctx context.Context, epoch migration.Epoch) error {
	if s.cold() {
		return s.tree.Program().Resume(ctx, epoch)
	}
	return s.tree.Return(ctx, epoch)
}

// copyFiles makes rounds until CutOver permits the stop.
func (s *source) copyFiles(ctx context.Context) error {
	s.ask(ctx)
	for asked := false; ; {
		if err := s.fileRound(ctx); err != nil {
			return err
		}
		p := s.progress()
		switch {
		case asked:
		case !cutover.ColdIsReady(p.Rounds, s.req.Options.Resolved().MaxRounds):
			continue
		case s.coldEnding(p.BlackoutGuess) == workerapi.EndsGivingUp:
			return errs.New(errs.Refused, "a cold move of %s would take it down for %s, more than the %s allowed",
				s.req.Spec.Name, p.BlackoutGuess.Round(time.Millisecond), s.limits.Downtime).WithNext("raise --downtime, or give --strict=false")
		default:
			if err := s.sendRecords(ctx); err != nil {
				return err
			}
			asked = true
			s.publish("", func(st *workerapi.SessionState) { st.Step = workerapi.StepReady })
		}
		select {
		case <-s.mayFreeze:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// coldEnding says what the move does about that downtime, as a Forecast.Ends.
func (s *source) coldEnding(downtime time.Duration) string {
	switch {
	case downtime <= s.limits.Downtime:
		return workerapi.EndsWithin
	case s.limits.Strict:
		return workerapi.EndsGivingUp
	}
	return workerapi.EndsOver
}

// fileRound sends what has changed in the files, while the program runs, and predicts the downtime.
func (s *source) fileRound(ctx context.Context) error {
	n, begun, priority := s.progress().Round+1, time.Now(), s.yielding()
	if n > cutover.ColdRounds {
		priority = pace.Closing
	}
	if err := s.setPriority(priority); err != nil {
		return err
	}
	var stage atomic.Int32
	stage.Store(int32(readingFiles))
	reported := s.reporting(n, &stage)
	var cost transfer.RoundReport
	files, err := s.carry(ctx, mirror.PassOptions{})
	if err == nil {
		stage.Store(int32(draining))
		cost, err = s.out.EndRound(ctx)
	}
	if reported(); err != nil {
		return errs.Wrap(err, "round %d of %s", n, s.req.Spec.Name)
	}
	round, now := workerapi.Round{N: n, WireBytes: cost.WireBytes, Took: time.Since(begun)}, s.out.Progress()
	expected := cutover.PredictCold(max(0, round.Took-files.Paced-files.Listening), s.req.Past)
	s.publishProgress(func(p *workerapi.Progress) {
		p.Rounds = append(append([]workerapi.Round(nil), p.Rounds[max(0, len(p.Rounds)+1-keptRounds):]...), round)
		p.Round, p.WireBytes, p.Rate, p.TimeLeft = n, now.WireBytes, now.Rate, 0
		p.Expected, p.BlackoutGuess = expected, expected.Own+expected.Link
	})
	return nil
}

// forecastCold is dryRun for a cold move.
func (s *source) forecastCold(ctx context.Context) error {
	begun := time.Now()
	for range dryRounds {
		if err := s.fileRound(ctx); err != nil {
			return err
		}
	}
	p := s.progress()
	f := workerapi.Forecast{
		Ends: s.coldEnding(p.BlackoutGuess), Blackout: p.BlackoutGuess, Rounds: dryRounds + 1, Took: time.Since(begun) + p.Expected.Link,
		WireBytes: p.WireBytes, Rate: p.Rate,
	}
	s.publish("dry run", func(st *workerapi.SessionState) { st.Step, st.Progress.Forecast = workerapi.StepReady, &f })
	return nil
}

// stopProgram ends the tree. The downtime counts from the order, because a program that shuts down refuses its clients.
func (s *source) stopProgram(ctx context.Context) error {
	s.host.bandwidth.leave(s.req.Migration)
	s.setLimit(0)
	begun := time.Now()
	s.setFrozen(begun)
	err := s.tree.Program().Stop(ctx, s.req.Options.FreezeDeadline)
	s.log.Info("the program was stopped", "took", time.Since(begun), "error", err)
	return errs.Wrap(err, "stop %s", s.req.Spec.Name)
}

// sendLastFiles sends what the program has changed since the last round. Nothing writes any more.
func (s *source) sendLastFiles(ctx context.Context) error {
	_, err := s.carry(ctx, mirror.PassOptions{When: mirror.Still, Last: true, Since: time.Now()})
	return errs.Wrap(err, "carry files")
}

// receiveFiles is the target's work in a cold move.
func (t *target) receiveFiles(ctx context.Context) error {
	in := &incoming{ctx: ctx, reservation: t.reservation, migration: t.req.Migration, epoch: t.req.Epoch, shared: sharedmem.New(0), begun: make(chan struct{})}
	defer in.shared.Close()
	var last atomic.Bool
	in.take = func(s pace.Priority) { last.Store(s == pace.Hurrying); t.setPriority(s) }
	in.updated = func() error { // so that Settle has only the last pass to flush
		if last.Load() || t.req.DryRun {
			return nil
		}
		return t.reservation.Files().Sync(ctx)
	}
	t.stream, t.in = transfer.NewReceiver(in), in
	_, err := t.run(ctx, rules.Receiving)
	if err == nil {
		_, err = t.run(ctx, t.snapshot().Rebuilding())
	}
	if stuck := t.stream.Stop(); stuck != nil {
		t.log.Warn("cannot stop the stream cleanly", "error", stuck)
	}
	t.endStream(t.stream, false)
	t.stream, t.in = nil, nil
	return err
}

// doCold executes one of the ops that only a cold move's target has.
func (t *target) doCold(ctx context.Context, op rules.Op) error {
	place := t.reservation.Program()
	if place == nil {
		return tree.ErrNotCold
	}
	defer func(begun time.Time) { t.log.Info(op.String(), "took", time.Since(begun)) }(time.Now())
	switch op {
	case rules.Settle:
		return errs.Wrap(place.Settle(ctx), "write the files of %s to the disks of %s", t.req.Spec.Name, t.host.cfg.Host)
	case rules.Start:
		t.decided()
		return place.Start(ctx)
	case rules.Probe:
		return place.Probe(ctx, cmp.Or(t.req.Options.FreezeDeadline, migration.DefaultStartTime))
	}
	if err := place.Serve(ctx); err != nil {
		return errs.Wrap(err, "let the clients of %s in", t.req.Spec.Name)
	}
	t.noteRelease()
	return nil
}
