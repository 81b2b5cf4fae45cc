package move

import (
	"context"
	"fmt"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/capture"
	"drover/worker/host/pace"
	"drover/worker/service"
)

// precopy is the capture.Schedule of a live move. It paces and reports the rounds. The functions in decide*.go tell from
// their history when so little is left that the tree can be frozen.
type precopy struct {
	s        *session
	limits   Limits
	tree     *service.Source
	out      *outgoing
	priority *sourcePriority
	capture  *capture.Capture
	files    *fileSender
	throttle throttler

	forecaster forecaster
	grant      grant
	member     *barrier.Member // nil if the tree moves alone

	state      RoundsState
	ready      bool // the session has said that the tree can be frozen
	recordsDue bool // the target lacks a container's records, with which its restore begins
	current    *liveRound

	rounds       []RoundCost       // the latest finished rounds
	caughtUp     []workerapi.Round // the rounds of catchUp, which are published after the freeze
	lastBegan    time.Time         // when the last round began
	lastThrottle int               // the throttle when the last round began, in percent
}

// run makes rounds, reports when the tree is ready to freeze, and continues until CutOver permits the
// freeze. It always removes the throttle, so afterwards only the dump freezes the tree and only a verdict thaws it.
func (c *precopy) run(ctx context.Context, member *barrier.Member, mayFreeze <-chan struct{}) (err error) {
	defer func() {
		if undo := c.throttle.remove(ctx); undo != nil && err == nil {
			err = undo
		}
	}()
	if err := c.throttle.prepare(c.tree, c.limits); err != nil {
		return err
	}
	defer c.awaitGrant(ctx, mayFreeze)()
	c.files.ask(ctx)
	c.member = member
	c.recordsDue = c.s.req.Spec.IsContainer()
	return c.capture.Rounds(ctx, c)
}

// BeforeRound sets the round's priority. It first tells the target of the tree's connections, if that is due.
func (c *precopy) BeforeRound(ctx context.Context) (none capture.RoundOptions, _ error) {
	priority := c.priority.ordinary()
	if !c.ready && c.state.Closes(c.limits, c.rounds) || c.grant.isGiven() {
		priority = pace.Closing
	}
	if !c.recordsDue && (priority != pace.Closing || c.forecaster.due.IsZero()) {
		if err := c.forecaster.send(ctx); err != nil {
			return none, err
		}
	}
	if err := c.priority.set(priority); err != nil {
		return none, err
	}
	return c.beginRound(ctx)
}

// AfterRound acts on what the history says: it gives up, throttles, or asks for the freeze. The rounds end when that is granted.
func (c *precopy) AfterRound(ctx context.Context, found capture.Round) (again bool, _ error) {
	if err := c.endRound(ctx, found); err != nil {
		return false, err
	}
	expected := c.predict()
	c.s.floor.Store(int64(expected.Floor))
	next, do := c.state.Next(c.limits.InSet(c.s.floorOfOthers()), c.rounds, expected)

	// What is sent last before the freeze takes time, so one more round follows it.
	switch {
	case do == giveUp:
		return false, c.tooLong(next, expected)
	case do == freeze && !c.ready && c.files.handOverIsDue():
		return true, c.files.handOver(ctx, func() { _ = c.throttle.set(0) }) // a throttle that stays only slows the job
	case do == freeze && c.member.Reach(allCopied) && c.recordsDue:
		c.recordsDue = false
		return true, c.files.sendRecords(ctx)
	}

	if err := c.throttle.set(next.Throttle); err != nil {
		return false, err
	}
	c.publishWait(do, next)
	c.state = next
	if do == freeze && !c.ready && !c.recordsDue {
		c.ready = true
		note := c.overBudget(next, expected)
		c.s.publish(note, func(st *workerapi.SessionState) {
			st.Step = workerapi.StepReady
			st.Progress.Note = note
		})
	}
	if do == freeze && c.restForSet(ctx, c.member) {
		return true, nil
	}
	return c.rest(ctx, do)
}

// rest waits until the next round is due. It reports false if the freeze is granted first.
func (c *precopy) rest(ctx context.Context, do Choice) (again bool, _ error) {
	pause := c.state.Rest(c.limits, c.rounds[len(c.rounds)-1])
	if c.ready || do == freeze {
		pause = max(pause, minRest)
	}
	granted := c.grant.given
	if !c.ready || c.limits.Strict && do != freeze { // not ready yet, or no longer quiet
		granted = nil
	}
	select {
	case <-granted:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	case <-time.After(pause):
		return true, nil
	}
}

// restForSet lets a tree that writes little rest while other members of its set still copy, and reports whether it has
// rested. The rest ends as soon as they are done, so that the next round overlaps with the grant of the freeze.
func (c *precopy) restForSet(ctx context.Context, member *barrier.Member) bool {
	rest := setRest(c.rounds[len(c.rounds)-1])
	if rest == 0 || member.Reach(allCopied) {
		return false
	}
	resting, cancel := context.WithTimeout(ctx, rest)
	defer cancel()
	return member.Wait(resting, allCopied) == nil || resting.Err() != nil && ctx.Err() == nil
}

// predict estimates the pause that a freeze would cause now.
func (c *precopy) predict() Prediction {
	return predict(c.rounds, c.s.progress().PagesTotal, c.costs())
}

// dryRun makes real rounds and publishes a forecast from them. The tree is never frozen, and the session then waits to
// be aborted.
func (c *precopy) dryRun(ctx context.Context) error {
	if err := c.throttle.prepare(c.tree, c.limits); err != nil {
		return err
	}
	defer c.awaitGrant(ctx, nil)()
	if err := c.capture.Rounds(ctx, &drySchedule{begin: c.beginRound, end: c.endRound}); err != nil {
		return err
	}
	f := forecast(c.limits, c.rounds, c.s.progress().PagesTotal, c.costs())
	c.s.publish("dry run", func(st *workerapi.SessionState) { st.Step, st.Progress.Forecast = workerapi.StepReady, &f })
	return nil
}

// publishWait publishes when the source starts or stops waiting for a quiet moment. The times first reported are kept.
func (c *precopy) publishWait(do Choice, state RoundsState) {
	var why reason.Reason
	if do == again {
		why = state.Waits(c.limits, time.Now().UTC())
	}
	if was := c.s.progress().Waits; why.Text != was.Text {
		if why.Code == was.Code {
			why.Since = was.Since
			why.Until = was.Until
		}
		c.s.publishProgress(func(p *workerapi.Progress) { p.Waits = why })
	}
}

// tooLong builds the error for giving up because the blackout would exceed the budget.
func (c *precopy) tooLong(state RoundsState, expected Prediction) error {
	p := c.s.progress()
	if p.Round == 1 && state.Best < expected.Blackout { // the prediction still counts all pages as changed
		return errs.New(errs.Refused, "a cut-over of %s would take at least %s, more than the %s allowed",
			c.s.req.Spec.Name, state.Best.Round(time.Millisecond), c.limits.Downtime).WithNext("%s", expected.Advice(c.limits.Downtime))
	}
	tried := ""
	if state.Waited > 0 {
		tried = fmt.Sprintf(" and %s of waiting for a quiet moment", state.Waited.Round(time.Second))
	}
	if state.Throttle > 0 {
		tried += fmt.Sprintf(", ending with the CPU throttled by %d %%,", state.Throttle)
	}
	return errs.New(errs.Refused, "after %d rounds%s a cut-over of %s would take %s, at best %s, more than the %s allowed%s",
		p.Round, tried, c.s.req.Spec.Name, p.BlackoutGuess.Round(time.Millisecond), state.Best.Round(time.Millisecond), c.limits.Downtime, c.culprit(expected)).
		WithNext("%s", expected.Advice(c.limits.Downtime))
}

// overBudget explains why a cut-over is requested although it exceeds the budget. It returns "" within the budget.
func (c *precopy) overBudget(state RoundsState, expected Prediction) string {
	guess := c.s.progress().BlackoutGuess
	if guess <= c.limits.Downtime {
		return ""
	}
	tried := "further rounds did not shorten it"
	if guess <= c.s.floorOfOthers() {
		tried = "another service of its set needs longer anyway"
	} else if state.Throttle > 0 {
		tried = fmt.Sprintf("throttling the service's CPU by %d %% did not help enough", state.Throttle)
	}
	return fmt.Sprintf("over the budget: %s expected, %s asked for%s; %s", guess.Round(time.Millisecond), c.limits.Downtime, c.culprit(expected), tried)
}

// culprit names the file that breaks the budget, if one does.
func (c *precopy) culprit(expected Prediction) string {
	file := expected.Culprit(c.limits.Downtime)
	if file == "" {
		return ""
	}
	return fmt.Sprintf(", of which %s for the file %s", expected.FileCost.Round(time.Millisecond), file)
}
