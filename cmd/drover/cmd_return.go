package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/reason"
)

var pageReturn = page{
	use:   "return [HOST...]",
	short: "bring back to hosts what drains took from them",
	long: `Uncordons hosts and moves back the workloads that drains took from them, also those that another drain has moved on since. A workload that you have moved yourself since stays where it is. So does one that would be less apart from its group; it is named.

It is a plan like a drain. ctrl-C stops watching; the plan goes on. --dry-run says what would move and how long it would take, and touches nothing.`,
	example: `drover return alpha --dry-run
drover return alpha`,
	exits: exits{
		errs.Failed:   "something could not be moved, or watching was interrupted",
		errs.NotFound: "there is no such host",
		errs.Conflict: "a host is still being drained or maintained",
	},
}

func (a *app) cmdReturn() *cobra.Command {
	var req api.ReturnRequest
	var detach bool
	var move moveFlags
	var sel selectorFlag
	cmd := a.command(pageReturn, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		return cmp.Or(sel.orNames(cmd, args, "HOST"), checkPace(cmd, req.MaxParallel, req.Deadline), move.check())
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) (err error) {
		if req.Hosts, err = sel.hostNames(ctx, c, args); err != nil {
			return err
		}
		req.Options = move.options(c.cfg.Migrate)
		report, err := c.Return(ctx, req)
		if err != nil {
			return err
		}
		if report.Plan == "" || detach {
			return a.show(returnView(report))
		}
		for _, item := range report.Items {
			if reason.Find(item.Reasons, reason.GroupNotApart).Code != "" { // the plan does not have it
				a.say("%s", itemReason(item))
			}
		}
		return a.followPlan(ctx, c, report.Plan)
	})
	flags := cmd.Flags()
	addSelector(cmd, &sel, "hosts")
	configs.DurationVar(flags, &req.Deadline, "deadline", 0, "nothing new begins after it; 0 is none")
	flags.IntVar(&req.MaxParallel, "max-parallel", 0, "moves at once; 0 is as many as keep the links busy")
	flags.BoolVar(&req.DryRun, "dry-run", false, "say what would be done and do nothing")
	flags.BoolVar(&detach, "detach", false, "return once it is in the record; drover watch shows the rest")
	move.common(flags)
	return cmd
}

type returnView api.DrainReport

func (v returnView) text(w io.Writer) {
	if len(v.Items) > 0 {
		drainView(v).text(w)
		return
	}
	fmt.Fprintf(w, "nothing that a drain took from %s is away\n", drainView(v).hosts())
}
