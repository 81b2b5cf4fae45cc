package main

import (
	"context"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// firstProtections protects workloads, and remembers those that had no protection, so that a command that fails can take
// theirs back. The leader does that for one request that the host refuses. This covers what fails later: a further request
// for the set, the lease, or the first off-site point.
type firstProtections struct {
	c     *cluster
	seen  []string
	first []string
}

// protect is api.Coordinator.Protect.
func (f *firstProtections) protect(ctx context.Context, name string, p api.Protection) (api.Workload, error) {
	var first []string
	for _, member := range append([]string{name}, p.With...) {
		// Ending a protection deletes the workload's points, so one that has points from before keeps it.
		if w, err := f.c.Workload(ctx, member); err == nil && w.Protection == nil && w.Newest == nil {
			first = append(first, member)
		}
		f.seen = append(f.seen, member)
	}
	w, err := f.c.Protect(ctx, name, p)
	if err != nil {
		return w, err
	}
	if w.Protection != nil && slices.Contains(first, name) { // the cluster adds the new containers of a compose project
		first = union(first, slices.DeleteFunc(slices.Clone(w.Protection.With), func(member string) bool { return slices.Contains(f.seen, member) }))
	}
	f.first = union(f.first, first)
	return w, nil
}

// undo ends the first protections after the command has failed, and returns its error. ctrl-C and the loss of the
// coordinators end only the wait for the first point.
func (f *firstProtections) undo(ctx context.Context, failed error) error {
	if failed == nil || ctx.Err() != nil {
		return failed
	}
	var undone []string
	for _, name := range f.first {
		w, err := f.c.Workload(ctx, name)
		ended := w.Status.State == workload.Exited || w.Status.State == workload.Lost
		if err == nil && ended && w.Newest != nil { // the point may be all that is left of it
			continue
		}
		if err == nil {
			_, err = f.c.Unprotect(ctx, name)
		}
		switch {
		case err == nil:
			undone = append(undone, name)
		case errs.KindOf(err) != errs.NotFound:
			return errs.New(errs.KindOf(failed), "%w; the protection of %s stays set", failed, name).
				WithNext("%s; drover unprotect %s ends it", errs.NextOf(failed), name)
		}
	}
	if len(undone) == 0 {
		return failed
	}
	return errs.New(errs.KindOf(failed), "%w; left unprotected: %s", failed, strings.Join(undone, ", ")).WithNext("%s", errs.NextOf(failed))
}
