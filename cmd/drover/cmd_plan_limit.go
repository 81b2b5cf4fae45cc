package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
)

var pagePlanLimit = page{
	use: "limit [MOVES]", short: "limit the concurrent moves of all plans",
	long: `Sets the fleet limit: no plan starts a move while MOVES of them are copying or cutting over. Manual moves count towards the limit but never wait for it. Moves in probation do not count, and running moves continue. "none" removes the limit. Without an argument, the command prints it.`,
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
		return a.Show(planLimitView(limit))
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

func (v planLimitView) WriteText(w io.Writer) {
	if v.Moves == 0 {
		fmt.Fprintln(w, "no limit is set for the fleet")
		return
	}
	fmt.Fprintf(w, "the fleet's limit is %s at once\n", render.Plural(v.Moves, "move"))
}
