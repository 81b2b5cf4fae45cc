package operation

import (
	"context"
	"slices"

	"drover/coordinator/api"
)

// checkUnprotect takes a whole set only for set/NAME, also a compose project, because the members lose their points.
func checkUnprotect(ctx context.Context, j *job) error {
	set, err := Find(ctx, j.calls, j.req.Target)
	if err != nil {
		return err
	}
	if set.Name == j.req.Target {
		return onlyASet(set.Name)
	}
	j.actOn(subjectOf(set), set.Members...)
	if set.Name != "" {
		return nil
	}
	others, err := Others(ctx, j.calls, set.Members[0])
	if slices.ContainsFunc(others, func(m api.Workload) bool { return m.Protection != nil }) {
		j.note("note: the rest of its set stays protected; drover unprotect set/%s ends that", set.Members[0].SetName())
	}
	return err
}

func unprotect(ctx context.Context, j *job) error {
	for _, m := range j.work.Members {
		isAnew := func(w api.Workload) bool { return w.Protection != nil && !w.Protection.Since.Equal(m.Protected) }
		if j.changedSince(m, isAnew) {
			return errChanged(m.Name, "protected anew")
		}
		err := j.step(ctx, func() error {
			w, err := j.calls.Unprotect(ctx, m.Name)
			j.reportOn(m.Name, w, err)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
