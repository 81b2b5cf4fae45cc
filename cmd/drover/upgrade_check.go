package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"drover/configs"
	"drover/internal/errs"
	"drover/worker"
)

// checkUpgrade shows what stands in the way of replacing this host's daemons, and fails if anything does.
func (a *app) checkUpgrade(ctx context.Context, cfg configs.Worker) error {
	report, err := worker.CheckUpgrade(ctx, cfg.StateDir, cfg.RunDir)
	if err != nil {
		return err
	}
	if err := a.Show(upgradeView(report)); err != nil {
		return err
	}
	switch {
	case len(report.OldDaemons) > 0:
		return errs.New(errs.Refused, "this release does not work with daemons before 0.4.0").
			WithNext("upgrade all hosts to 0.4.0 first, or stop the daemons of all hosts and upgrade them all")
	case len(report.OldKeepers) > 0:
		return errs.New(errs.Refused, "this release cannot dump %s", strings.Join(report.OldKeepers, ", ")).
			WithNext("while the worker of 0.4.0 runs, move each with drover migrate SERVICE --to HOST; or drover restart SERVICE at any time")
	}
	return nil
}

type upgradeView worker.UpgradeReport

// WriteText implements render.View.
func (v upgradeView) WriteText(w io.Writer) {
	for _, d := range v.OldDaemons {
		fmt.Fprintf(w, "the %s (pid %d) is of a release before 0.4.0: %s\n", d.Role, d.Pid, d.Version)
	}
	for _, name := range v.OldKeepers {
		fmt.Fprintf(w, "%s has a keeper from before 0.4.0, and would get no live move, checkpoint or restore point\n", name)
	}
	for _, name := range v.SilentKeepers {
		fmt.Fprintf(w, "the keeper of %s does not answer; after the upgrade, drover health says if it is too old\n", name)
	}
	if len(v.OldDaemons) == 0 && len(v.OldKeepers) == 0 {
		fmt.Fprintln(w, "this host can be upgraded")
	}
}
