package session

import (
	"context"
	"fmt"
	"time"

	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/session/cutover"
	"drover/worker/session/rules"
)

// copyRounds runs pre-copy rounds, reports when the tree is ready to freeze, and continues until CutOver permits the
// freeze. It always removes the throttle, so afterwards only the dump freezes the tree and only a verdict thaws it.
func (s *source) copyRounds(ctx context.Context) (err error) {
	defer func() {
		if undo := s.unthrottle(ctx); undo != nil && err == nil {
			err = undo
		}
	}()
	if err := s.mayThrottle(); err != nil {
		return err
	}
	s.ask(ctx)
	asked, recordsDue := false, s.req.Spec.Traits().Recreated
	for state := (cutover.State{}); ; {
		priority := s.yielding()
		if !asked && state.Closes(s.limits, s.rounds) {
			priority = pace.Closing
		}
		if err := s.setPriority(priority); err != nil {
			return err
		}
		if err := s.round(ctx); err != nil {
			return err
		}
		expected := cutover.Predict(s.rounds, s.progress().PagesTotal, s.costs())
		next, do := state.Next(s.limits, s.rounds, expected)
		if do == cutover.GiveUp {
			return s.tooLong(next, expected)
		}
		if do == cutover.Freeze && s.set.Reach(allCopied) && recordsDue { // send the container's records last, then catch up with one more round
			if err := s.sendRecords(ctx); err != nil {
				return err
			}
			recordsDue = false
			continue
		}
		if err := s.setThrottle(next.Throttle); err != nil {
			return err
		}
		s.sayWait(do, next)
		if state = next; do == cutover.Freeze && !asked && !recordsDue {
			asked = true
			note := s.overBudget(state, expected)
			s.publish(note, func(st *workerapi.SessionState) { st.Step, st.Progress.Note = workerapi.StepReady, note })
		}
		granted, wait := s.mayFreeze, state.Rest(s.limits, s.rounds[len(s.rounds)-1])
		if !asked || s.limits.Strict && do != cutover.Freeze { // not ready yet, or no longer quiet
			granted = nil
		}
		if asked || do == cutover.Freeze {
			wait = max(wait, cutover.MinRest)
		}
		select {
		case <-granted:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(wait):
		}
	}
}

// sayWait publishes when the source starts or stops waiting for a quiet moment. The times first reported are kept.
func (s *source) sayWait(do cutover.Choice, state cutover.State) {
	var why reason.Reason
	if do == cutover.Again {
		why = state.Waits(s.limits, time.Now().UTC())
	}
	if was := s.progress().Waits; why.Text != was.Text {
		if why.Code == was.Code {
			why.Since, why.Until = was.Since, was.Until
		}
		s.publishProgress(func(p *workerapi.Progress) { p.Waits = why })
	}
}

// tooLong builds the error for giving up because the blackout would exceed the budget.
func (s *source) tooLong(state cutover.State, expected cutover.Prediction) error {
	p := s.progress()
	tried := ""
	if state.Waited > 0 {
		tried = fmt.Sprintf(" and %s of waiting for a quiet moment", state.Waited.Round(time.Second))
	}
	if state.Throttle > 0 {
		tried += fmt.Sprintf(", ending with the CPU throttled by %d %%,", state.Throttle)
	}
	return errs.New(errs.Refused, "after %d rounds%s a cut-over of %s would take %s, at best %s, more than the %s allowed%s",
		p.Round, tried, s.req.Spec.Name, p.BlackoutGuess.Round(time.Millisecond), state.Best.Round(time.Millisecond), s.limits.Downtime, s.culprit(expected)).
		WithNext("%s", expected.Advice(s.limits.Downtime))
}

// overBudget explains why a cut-over is requested although it exceeds the budget. It returns "" within the budget.
func (s *source) overBudget(state cutover.State, expected cutover.Prediction) string {
	guess := s.progress().BlackoutGuess
	if guess <= s.limits.Downtime {
		return ""
	}
	tried := "further rounds did not shorten it"
	if state.Throttle > 0 {
		tried = fmt.Sprintf("throttling the tree's CPU by %d %% did not help enough", state.Throttle)
	}
	return fmt.Sprintf("over the budget: %s expected, %s asked for%s; %s", guess.Round(time.Millisecond), s.limits.Downtime, s.culprit(expected), tried)
}

// culprit names the file that breaks the budget, if one does.
func (s *source) culprit(expected cutover.Prediction) string {
	file := expected.Culprit(s.limits.Downtime)
	if file == "" {
		return ""
	}
	return fmt.Sprintf(", of which %s for the file %s", expected.FileCost.Round(time.Millisecond), file)
}

// mayThrottle prepares a throttle if the user allows one. Later percentages are relative to the tree's CPU use from now
// on.
func (s *source) mayThrottle() (err error) {
	if s.limits.Throttle == 0 {
		return nil
	}
	s.throttle, err = s.tree.Process().Throttle()
	return errs.Wrap(err, "prepare to throttle %s", s.req.Spec.Name)
}

// setThrottle reduces the tree's CPU time by percent.
func (s *source) setThrottle(percent int) error {
	if percent == s.progress().Throttle {
		return nil
	}
	if !s.slowed {
		if err := s.write(rules.WriteThrottle, rules.Throttled{Before: s.throttle.Before()}); err != nil {
			return err
		}
		s.slowed = true
	}
	if err := s.throttle.Set(percent); err != nil {
		return errs.Wrap(err, "throttle %s", s.req.Spec.Name)
	}
	s.publish(fmt.Sprintf("taking %d %% of its time away: throttling the tree's CPU using %s", percent, s.throttle.How()), func(st *workerapi.SessionState) { st.Progress.Throttle = percent })
	return nil
}

// unthrottle removes the throttle and waits until the tree runs.
func (s *source) unthrottle(ctx context.Context) error {
	if !s.slowed {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
	defer cancel()
	if err := s.throttle.End(ctx); err != nil {
		return errs.Wrap(err, "remove the CPU throttle of %s", s.req.Spec.Name)
	}
	s.slowed = false
	s.publishProgress(func(p *workerapi.Progress) { p.Throttle = 0 })
	return s.write(rules.WriteThrottled, nil)
}
