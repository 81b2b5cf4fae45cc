package main

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

var pageReturn = page{
	use:   "return [HOST...]",
	short: "move drained services back to their hosts",
	long: `Uncordons hosts and moves back the services that were drained from them, even if later drains moved them again. A service stays if you have moved it yourself since, or if returning would bring it closer to another member of its group.

Like a drain, this is a plan, and parts no services that may need each other unless --split is given. ctrl-C stops watching; the plan continues. --dry-run prints the moves and the expected duration.`,
	usual: "fallback downtime dry-run start-within detach",
	example: `drover return alpha --dry-run
drover return alpha`,
	exits: exits{
		errs.Failed:   "a service could not be moved, or watching was interrupted",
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
		req.Options = move.options(c.defaults)
		report, err := c.Return(ctx, req)
		if err != nil {
			return err
		}
		if report.Plan == "" || detach {
			return a.Show(returnView(report))
		}
		for _, item := range report.Items {
			if reason.Find(item.Reasons, reason.GroupNotApart).Code != "" { // the plan does not have it
				a.Say("%s", render.ItemReason(item))
			} else if plans.HeldByParty(item) {
				a.Say("%s: %s", item.Workload, item.Reason)
			}
		}
		return a.followPlan(ctx, c, report.Plan)
	})
	flags := cmd.Flags()
	addSelector(cmd, &sel, "hosts")
	addStartWithin(flags, &req.Deadline)
	addSplit(flags, &req.Split)
	flags.IntVar(&req.MaxParallel, "max-parallel", 0, "number of concurrent moves (default: enough to keep the links busy)")
	flags.BoolVar(&req.DryRun, "dry-run", false, "print what would happen without doing it")
	flags.BoolVar(&detach, "detach", false, "return once the plan is recorded; follow it with drover watch")
	move.common(flags)
	return cmd
}

type returnView api.DrainReport

func (v returnView) WriteText(w io.Writer) {
	if len(v.Items) > 0 {
		render.Drain(v).WriteText(w)
		return
	}
	fmt.Fprintf(w, "nothing that a drain took from %s is away\n", render.Drain(v).Hosts())
}
