package main

import (
	"context"
	"errors"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// dryRun shows a dry run until its forecast is ready. Ctrl-C cancels it and undoes its work.
func (a *app) dryRun(ctx context.Context, c *cluster, req api.MigrateRequest) error {
	ctx, stop := interruptible(ctx)
	defer stop()
	var last api.DryRun
	err := c.DryRun(ctx, req, func(d api.DryRun) error {
		last = d
		return a.Update(render.DryRun(d))
	})
	switch {
	case errors.Is(err, context.Canceled):
		return errs.New(errs.Failed, "interrupted: the dry run is undone, %s runs on", req.Workload)
	case err != nil:
		return err
	case last.Forecast == nil:
		return errs.New(errs.Unavailable, "the dry run of %s ended without a forecast", req.Workload).WithNext("try again")
	}
	return a.Conclude(render.DryRun(last))
}

// dryRunFlags refuses flags that conflict with --dry-run.
func dryRunFlags(detach bool, changed func(string) bool) error {
	var no []string
	if detach {
		no = append(no, "--detach")
	}
	for _, name := range []string{"probation", "freeze-deadline"} {
		if changed(name) {
			no = append(no, "--"+name)
		}
	}
	if len(no) == 0 {
		return nil
	}
	return errs.New(errs.Invalid, "migrate: %s makes no sense with --dry-run, which freezes nothing and ends with its forecast", strings.Join(no, ", "))
}
