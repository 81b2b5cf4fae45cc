package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

var pageDoctor = page{
	use:   "doctor WORKLOAD",
	short: "check whether a workload can move to a host",
	long: `Checks a workload and a target without changing anything. drover migrate runs the same checks first. Each finding has a grade:

  GO            no obstacle
  GO-WITH-FLAG  needs special handling, which drover applies
  WARNING       does not prevent the move, but read it first
  NO-GO         prevents the move; the finding says how to fix it

The checks cover CRIU, both kernels, CPU features, pids, ports, addresses, memory and disk space, and resources that CRIU cannot dump, such as io_uring, userfaultfd and MPTCP.

Data files that are open or mapped outside volumes must be identical on the target. Files that the workload writes must be in a volume. A volume must not be used by another workload or contain mounts. Comparing large files takes time: progress is printed every 30 seconds, and the hosts cache the results.`,
	example: `drover doctor web --to beta
drover doctor web --to beta --json | jq '.findings[] | select(.verdict == "NO-GO")'`,
	exits: exits{
		errs.NotFound: "there is no such workload or host",
		errs.Refused:  "at least one finding is NO-GO",
	},
}

func (a *app) cmdDoctor() *cobra.Command {
	var to string
	cmd := a.command(pageDoctor, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if to == "" {
			return badUse(cmd, "--to is missing")
		}
		return nil
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		report, err := a.examine(ctx, c, name, to)
		if err != nil {
			return err
		}
		if err := a.Show(render.Doctor(report)); err != nil || report.Verdict != workerapi.NoGo {
			return err
		}
		return errs.New(errs.Refused, "%s cannot move from %s to %s", report.Workload, report.Source, report.Target).
			WithNext("fix the NO-GO findings above and try again")
	})
	cmd.Flags().StringVar(&to, "to", "", "target host; required")
	return cmd
}

// examine calls the doctor, and repeats the call while only unread files stand in the way of the move.
func (a *app) examine(ctx context.Context, c *cluster, name, to string) (api.DoctorReport, error) {
	for {
		report, err := c.Doctor(ctx, name, to)
		left := unread(report.Findings)
		if err != nil || left == "" {
			return report, err
		}
		a.Say("%s", left)
	}
}

// unread describes what the doctor has not read yet. It returns "" if nothing is left, or if another finding refuses
// the move anyway.
func unread(list []workerapi.Finding) (left string) {
	for _, f := range list {
		switch {
		case f.Grade == workerapi.Unfinished:
			left = f.Detail
		case f.Verdict == workerapi.NoGo:
			return ""
		}
	}
	return left
}

// warn prints the doctor's warnings before a move.
func (a *app) warn(list []workerapi.Finding) {
	for _, f := range list {
		if f.Grade == workerapi.Warning {
			a.Say("warning: %s on %s: %s", f.Check, f.Host, render.FindingText(f))
		}
	}
}
