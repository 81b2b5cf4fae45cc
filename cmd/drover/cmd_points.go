package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pagePoints = page{
	use:   "points [WORKLOAD]",
	short: "list restore points",
	long:  `Lists restore points with their time, age, size on disk, the host that stores them and the host that took them. Pass a TIME value to drover recover --point. Hosts that do not answer are reported.`,
	example: `drover points
drover points web --json | jq -r '.points[0].time'`,
	exits: exits{errs.NotFound: "there is no such workload"},
}

func (a *app) cmdPoints() *cobra.Command {
	var sel selectorFlag
	cmd := a.command(pagePoints, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		name := ""
		if len(args) > 0 {
			name = args[0]
		}
		points, err := c.Points(ctx, name)
		if err != nil {
			return err
		}
		chosen, err := sel.workloadFilter(ctx, c)
		if err != nil {
			return err
		}
		points.Points = slices.DeleteFunc(points.Points, func(p api.Point) bool { return !chosen(p.Workload) })
		return a.Show(render.Points(points))
	}))
	addSelector(cmd, &sel, "workloads")
	return cmd
}
