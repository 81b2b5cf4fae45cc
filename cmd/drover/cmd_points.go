package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

var pageListPoints = page{
	use:   "points [SERVICE]",
	short: "list restore points",
	long: `Lists restore points with their time, age, size on disk, the host that stores them and the host that took them. Pass a TIME value to drover recover --point. Hosts that do not answer are reported.

An older point shares the blocks that have not changed with those before it, and SIZE is what it adds. With SERVICE, all of its off-site points are listed; otherwise the newest of each service.`,
	example: `drover list points
drover list points web --json | jq -r '.points[0].time'`,
	exits: exits{errs.NotFound: "there is no such service"},
}

func (a *app) cmdPoints() *cobra.Command {
	family := &cobra.Command{
		Use: "points", Short: "list or copy the files in restore points, or verify them",
		Long: "The commands below read what is in restore points. drover list points shows the points themselves.",
	}
	family.AddCommand(a.cmdPointsLs(), a.cmdPointsCp(), a.cmdPointsVerify())
	return family
}

func (a *app) cmdListPoints() *cobra.Command {
	var sel selectorFlag
	var from string
	cmd := a.command(pageListPoints, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		name := ""
		if len(args) > 0 {
			name = args[0]
		}
		if from == "" {
			return a.listPoints(ctx, c, name, sel)
		}
		all, err := c.OffsitePoints(ctx, name, from)
		if err != nil {
			return err
		}
		if len(all) == 0 && name != "" {
			return errs.New(errs.NotFound, "%s has no restore point of %s", from, name).WithNext("drover list points --from %s", workload.ShellWord(from))
		}
		list := api.PointList{Points: []api.Point{}}
		for _, p := range all {
			list.Offsite = append(list.Offsite, api.Point{Point: p.Point, Offsite: from})
		}
		return a.Show(render.Points(list))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if from != "" && !sel.Empty() {
			return badUse(cmd, "off-site points have no labels: --from and --selector cannot be combined")
		}
		return api.PointChoice{From: from}.Check()
	}
	addSelector(cmd, &sel, "services")
	cmd.Flags().StringVar(&from, "from", "", "list what is at this off-site target instead, also of services that the cluster does not know")
	return cmd
}

func (a *app) listPoints(ctx context.Context, c *cluster, name string, sel selectorFlag) error {
	points, err := c.Points(ctx, name)
	if err != nil {
		return err
	}
	chosen, err := sel.workloadFilter(ctx, c)
	if err != nil {
		return err
	}
	other := func(p api.Point) bool { return !chosen(p.Workload) }
	points.Points, points.Offsite = slices.DeleteFunc(points.Points, other), slices.DeleteFunc(points.Offsite, other)
	return a.Show(render.Points(points))
}
