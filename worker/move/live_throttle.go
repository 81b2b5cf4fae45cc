package move

import (
	"context"
	"fmt"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// throttler takes CPU time from a tree that dirties memory faster than it can be copied. It journals the throttle
// first, so that a restarted worker can remove it.
type throttler struct {
	s         *session
	throttle  keeper.Throttle // nil unless the user allows throttling
	journaled bool            // the journal records that a throttle may be active
}

// prepare creates a throttle if the user allows one. Later percentages are relative to the tree's CPU use from now
// on.
func (t *throttler) prepare(process *service.Source, limits Limits) (err error) {
	if limits.Throttle == 0 {
		return nil
	}
	t.throttle, err = process.Throttle()
	return errs.Wrap(err, "prepare to throttle %s", t.s.req.Spec.Name)
}

// set reduces the tree's CPU time by percent.
func (t *throttler) set(percent int) error {
	if percent == t.s.progress().Throttle {
		return nil
	}
	if !t.journaled {
		if err := t.s.write(rules.WriteThrottle, rules.Throttled{Before: t.throttle.Before()}); err != nil {
			return err
		}
		t.journaled = true
	}
	if err := t.throttle.Set(percent); err != nil {
		return errs.Wrap(err, "throttle %s", t.s.req.Spec.Name)
	}
	t.s.publish(fmt.Sprintf("taking %d %% of its time away: throttling the service's CPU using %s", percent, t.throttle.How()), func(st *workerapi.SessionState) { st.Progress.Throttle = percent })
	return nil
}

// remove removes the throttle and waits until the tree runs.
func (t *throttler) remove(ctx context.Context) error {
	if !t.journaled {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
	defer cancel()
	if err := t.throttle.End(ctx); err != nil {
		return errs.Wrap(err, "remove the CPU throttle of %s", t.s.req.Spec.Name)
	}
	t.journaled = false
	t.s.publishProgress(func(p *workerapi.Progress) { p.Throttle = 0 })
	return t.s.write(rules.WriteThrottled, nil)
}
