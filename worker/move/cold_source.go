package move

import (
	"context"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/capture"
	"drover/worker/host/pace"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// coldSource is the source's strategy in a cold move. It copies the files while the program runs, shuts the program down
// and sends the last changes. It sends no memory and does not use CRIU.
type coldSource struct {
	src  *source
	gate *connectionGate // nil unless packets wait at an address that it lends to live members

	ready    bool           // the session has said that the program can be stopped
	reporter *roundReporter // of the round that is under way
	begun    time.Time      // when that began
}

func (c *coldSource) acquire(ctx context.Context) (*service.Source, error) {
	s := c.src
	return s.host.cfg.Services.AcquireCold(ctx, s.req.Spec.Name, s.req.Epoch, s.req.Migration)
}

func (c *coldSource) connect(ctx context.Context) error { return c.src.openStream(ctx, nil, nil) }

func (c *coldSource) freeze(ctx context.Context) error {
	stop := func() error {
		_, err := c.src.run(ctx, c.src.snapshot().Freezing())
		return err
	}
	if c.src.isMixed() {
		return c.stopBesideLive(ctx, stop)
	}
	return c.src.set.stopInOrder(ctx, stop)
}

func (c *coldSource) giveBack(ctx context.Context, epoch migration.Epoch) error {
	if c.src.currentRuling().Verdict != migration.Undecided { // without a verdict, stopped members do not start
		c.src.awaitServers(ctx, c.src.req.With)
	}
	return c.src.tree.Resume(ctx, epoch)
}

// A cold move has no hold to recover, no pages to cache, and no deadline once its program is stopping.

func (*coldSource) recovered(context.Context, *rules.Past) {}
func (*coldSource) committed()                             {}
func (*coldSource) explainLate() error                     { return errLate }

func (c *coldSource) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Copy:
		return c.copyFiles(ctx)
	case rules.Stop:
		return c.stopProgram(ctx)
	case rules.SendRest:
		return c.src.sendingRest(c.sendLastFiles(ctx))
	case rules.Finish:
		return c.src.finish(ctx, nil)
	case rules.StopCopying:
		c.src.host.bandwidth.leave(c.src.req.Migration)
		c.src.cutStream()
		if c.gate != nil {
			c.gate.open()
		}
		c.src.ending.Go(c.src.closeStream)
		return nil
	}
	return errs.New(errs.Failed, "a source cannot %s", op)
}

// copyFiles makes rounds until CutOver permits the stop.
func (c *coldSource) copyFiles(ctx context.Context) error {
	c.src.files.ask(ctx)
	return c.src.capture.Rounds(ctx, c)
}

// BeforeRound implements capture.Schedule. It sets the round's priority, and starts to report it.
func (c *coldSource) BeforeRound(context.Context) (capture.RoundOptions, error) {
	c.begun = time.Now()
	n := c.src.progress().Round + 1
	priority := c.src.priority.ordinary()
	if n > coldRounds {
		priority = pace.Closing
	}
	if err := c.src.priority.set(priority); err != nil {
		return capture.RoundOptions{}, err
	}
	c.reporter = startReporter(c.src.session, c.src.out, n, 0)
	return c.src.files.roundOptions(c.reporter), nil
}

// AfterRound implements capture.Schedule. It asks for the stop when little is left. The rounds end when that is granted.
func (c *coldSource) AfterRound(ctx context.Context, found capture.Round) (again bool, _ error) {
	if err := c.endRound(ctx, found); err != nil {
		return false, err
	}
	p := c.src.progress()
	switch {
	case c.ready:
	case !coldIsReady(p.Rounds, c.src.req.Options.Resolved().MaxRounds):
		return true, nil
	case c.ending(p.BlackoutGuess) == workerapi.EndsGivingUp:
		return false, errs.New(errs.Refused, "a cold move of %s would take it down for %s, more than the %s allowed",
			c.src.req.Spec.Name, p.BlackoutGuess.Round(time.Millisecond), c.src.limits.Downtime).WithNext("raise --downtime, or give --strict=false")
	case c.src.files.handOverIsDue():
		return true, c.src.files.handOver(ctx, func() {})
	default:
		if err := c.src.files.sendRecords(ctx); err != nil {
			return false, err
		}
		c.ready = true
		c.src.set.member.Reach(allCopied)
		c.src.publish("", func(st *workerapi.SessionState) { st.Step = workerapi.StepReady })
	}
	select {
	case <-c.src.mayFreeze:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	case <-time.After(time.Second):
		return true, nil
	}
}

// ending compares a predicted downtime with the limit, and returns the outcome as a value of Forecast.Ends.
func (c *coldSource) ending(downtime time.Duration) string {
	switch {
	case downtime <= c.src.limits.Downtime:
		return workerapi.EndsWithin
	case c.src.limits.Strict:
		return workerapi.EndsGivingUp
	}
	return workerapi.EndsOver
}

// endRound waits until the target has a round, and publishes it with the downtime that it predicts.
func (c *coldSource) endRound(ctx context.Context, found capture.Round) error {
	sent, err := c.reporter.drain(ctx)
	if err != nil {
		return c.reporter.describe(err)
	}
	c.reporter.stop()
	round := workerapi.Round{N: c.reporter.round, WireBytes: sent.WireBytes, Took: time.Since(c.begun)}
	waited := c.src.files.sink.filesCost(found)
	expected := predictCold(max(0, round.Took-waited.Paced-waited.Listening), c.src.req.Past)
	c.src.floor.Store(int64(expected.Own + expected.Link))
	now := c.src.out.Progress()
	c.src.publishProgress(func(p *workerapi.Progress) {
		kept := p.Rounds[max(0, len(p.Rounds)+1-keptRounds):]
		p.Rounds = append(slices.Clone(kept), round)
		p.Round = round.N
		p.WireBytes = now.WireBytes
		p.Rate = now.Rate
		p.TimeLeft = 0
		p.Expected = expected
		p.BlackoutGuess = expected.Own + expected.Link
	})
	return nil
}

// dryRun makes real rounds and publishes a forecast from them.
func (c *coldSource) dryRun(ctx context.Context) error {
	begun := time.Now()
	if err := c.src.capture.Rounds(ctx, &drySchedule{begin: c.BeforeRound, end: c.endRound}); err != nil {
		return err
	}
	p := c.src.progress()
	f := workerapi.Forecast{
		Ends: c.ending(p.BlackoutGuess), Blackout: p.BlackoutGuess, Rounds: dryRounds + 1, Took: time.Since(begun) + p.Expected.Link,
		WireBytes: p.WireBytes, Rate: p.Rate,
	}
	c.src.publish("dry run", func(st *workerapi.SessionState) { st.Step, st.Progress.Forecast = workerapi.StepReady, &f })
	return nil
}

// stopProgram shuts the program down. The downtime counts from the request to stop, because a program that is shutting
// down refuses its clients.
func (c *coldSource) stopProgram(ctx context.Context) error {
	c.src.liftLimit()
	begun := time.Now()
	c.src.setFrozen(begun)
	err := c.src.tree.Stop(ctx, c.src.req.Options.FreezeDeadline)
	c.src.log.Info("the program was stopped", "took", time.Since(begun), "error", err)
	if err == nil && !c.src.lendsAddress() {
		err = c.src.tree.Fence(ctx)
	}
	return errs.Wrap(err, "stop %s", c.src.req.Spec.Name)
}

// sendLastFiles sends what the program has changed since the last round. Nothing writes any more.
func (c *coldSource) sendLastFiles(ctx context.Context) error {
	if err := c.src.set.waitStopped(ctx); err != nil {
		return err
	}
	return c.src.files.sendLast(ctx, time.Now())
}

func (*coldSource) keep(context.Context) error {
	return errs.New(errs.Failed, "a cold move has no processes to keep")
}
