package attached

import (
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/jobs"
)

// Protect says that a workload is about to get restore points. No boot starts the jobs of such a workload, because it may
// have been recovered elsewhere.
//
// Protection does not begin if a job's gate cannot be written. Once it has begun, no such job stops the points, which
// leave it out.
func (c *Controller) Protect(ctx context.Context, name string) (err error) {
	_ = c.change(name, func(s *state) error { // Reconcile tries again, and reports any other failure
		hasBegun := s.Protected && !s.isRefused
		s.Protected, s.isRefused = true, false // the other jobs get their gates anyway: earlier trees may have points
		failed := c.reconcileLocked(ctx, s)
		if failed == nil || hasBegun {
			return nil
		}
		if names, fix := c.withoutGateLocked(s); names != "" {
			s.isRefused = true
			err = errs.New(errs.Refused, "cannot keep the next boot from starting %s: %w", names, failed).WithNext("%s", fix)
		}
		return nil
	})
	return err
}

// Unprotect lets boots start a workload's jobs again.
func (c *Controller) Unprotect(ctx context.Context, name string) {
	c.changeAndReconcile(ctx, name, func(s *state) { s.Protected = false })
}

// withOmittedLocked adds to a failure which jobs a protected workload's points leave out, if any.
func (c *Controller) withOmittedLocked(s *state, err error) error {
	if !s.Protected {
		return err
	}
	names, fix := c.withoutGateLocked(s)
	if names == "" {
		return err
	}
	return errs.New(errs.Failed, "a recovery would come without %s, which this host would go on running: %w", names, err).WithNext("%s", fix)
}

// withoutGateLocked names the jobs of s that lack a gate, and says what to do about them.
func (c *Controller) withoutGateLocked(s *state) (names, fix string) {
	all := jobs.Names(slices.DeleteFunc(slices.Clone(s.Jobs), func(j jobs.Job) bool { return !j.LacksGate() }))
	return strings.Join(all, ", "), writeOrLeave(c.here.Store.Get(s.name).Spec, all...)
}

// writeOrLeave is the advice for jobs whose gates cannot be written.
func writeOrLeave(spec workload.Spec, names ...string) string {
	var flags []string
	for _, name := range names {
		flags = append(flags, "--job "+workload.ShellWord(name+workload.JobStays))
	}
	return "let drover write there, or leave that on this host: " + spec.UpdateWith(strings.Join(flags, " "))
}
