package attached

import (
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/internal/jobs"
)

// Protect says that a workload is about to get restore points. No boot starts the jobs of such a workload, because it may
// have been recovered elsewhere.
//
// Protection does not begin if a job's gate cannot be written. Once it has begun, no such job stops the points, which
// leave it out.
func (c *Controller) Protect(ctx context.Context, name string) (err error) {
	_ = c.change(name, func(s *state) error { // Reconcile tries again, and reports any other failure
		hasBegun := s.Protected
		s.Protected = true
		failed := c.reconcileLocked(ctx, s)
		if failed == nil || hasBegun {
			return nil
		}
		if lacking := slices.DeleteFunc(slices.Clone(s.Jobs), func(j jobs.Job) bool { return !j.LacksGate() }); len(lacking) > 0 {
			s.Protected = false
			err = errs.New(errs.Refused, "cannot keep the next boot from starting %s: %w", strings.Join(jobs.Names(lacking), ", "), failed).
				WithNext("let drover write there, or leave such a job behind: drover update %s --job JOB:stay", name)
		}
		return nil
	})
	return err
}

// Unprotect lets boots start a workload's jobs again.
func (c *Controller) Unprotect(ctx context.Context, name string) {
	c.changeAndReconcile(ctx, name, func(s *state) { s.Protected = false })
}
