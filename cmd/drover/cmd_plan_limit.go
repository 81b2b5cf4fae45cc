package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
)

var pagePlanLimit = page{
	use: "limit [MOVES]", short: "limit how many moves all plans together have under way",
	long: `Sets the fleet's limit: no plan begins a move while so many copy or cut over, whoever asked for them. Moves in probation do not count. Those under way go on, and drover migrate does not wait. none lifts the limit; without MOVES it is shown.`,
	example: `drover plan limit 20
drover plan limit none`,
}

func (a *app) cmdPlanLimit() *cobra.Command {
	var limit api.PlanLimit
	cmd := a.command(pagePlanLimit, a.ask(func(ctx context.Context, c *cluster, args []string) (err error) {
		if len(args) > 0 {
			limit, err = c.LimitPlans(ctx, limit)
		} else {
			var status api.ClusterStatus
			status, err = c.Cluster(ctx)
			limit.Moves = status.PlanLimit
		}
		if err != nil {
			return err
		}
		return a.show(planLimitView(limit))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if len(args) > 0 {
			limit.Moves, err = parseMoves(cmd, "MOVES", args[0])
		}
		return err
	}
	return cmd
}

type planLimitView api.PlanLimit

func (v planLimitView) text(w io.Writer) {
	if v.Moves == 0 {
		fmt.Fprintln(w, "no limit is set for the fleet")
		return
	}
	fmt.Fprintf(w, "the fleet's limit is %s at once\n", plural(v.Moves, "move"))
}
