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

var pageDrills = page{
	use:   "drills [SERVICE|DRILL]",
	short: "list drills, newest first",
	long: `Lists drills, newest first. For each service it shows the result, the age of the restore point, the configured interval, and the time until the copy ran and passed its probes. A service name selects that service's drills. A drill ID prints the full report, with each probe's answer.

The cluster keeps each service's last 10 drills and one per month for two years, up to 2000 results in total.`,
	example: `drover list drills
drover list drills web --json | jq '.[].results[] | [.began, .answered_ns]'
drover list drills web --html > web.html`,
	exits: exits{errs.NotFound: "there is no such service or drill"},
}

func (a *app) cmdDrills() *cobra.Command {
	var page bool
	var sel selectorFlag
	cmd := a.command(pageDrills, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		name := ""
		if len(args) > 0 {
			name = args[0]
		}
		chosen, err := sel.workloadFilter(ctx, c)
		if err != nil {
			return err
		}
		drills, one, err := findDrills(ctx, c, name)
		if !sel.Empty() {
			drills, one = drillsOf(drills, chosen), false
		}
		switch {
		case err != nil:
			return err
		case page:
			status, err := c.Cluster(ctx)
			if err != nil {
				return err
			}
			return writeDrillPage(a.out, status.Name, name, drills)
		case one && !a.json:
			return a.Show(render.Drill(drills[0]))
		}
		return a.Show(render.Drills(drills))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if page && a.json {
			return badUse(cmd, "--html and --json are two ways to print it")
		}
		if len(args) > 0 {
			return workload.ValidName("service or drill", args[0])
		}
		return nil
	}
	cmd.Flags().BoolVar(&page, "html", false, "print a self-contained HTML page, for audits")
	addSelector(cmd, &sel, "services")
	return cmd
}

// drillsOf returns the drills of the chosen workloads, with only their results.
func drillsOf(all []api.Drill, chosen func(workload string) bool) []api.Drill {
	drills := []api.Drill{}
	for _, d := range all {
		d.Results = slices.DeleteFunc(d.Results, func(r api.DrillResult) bool { return !chosen(r.Workload) })
		if len(d.Results) > 0 {
			drills = append(drills, d)
		}
	}
	return drills
}

// findDrills returns the drill with that ID, or the drills of the workload with that name. one is true in the first
// case.
func findDrills(ctx context.Context, c api.Coordinator, name string) (drills []api.Drill, one bool, err error) {
	all, err := c.Drills(ctx, "")
	if err != nil || name == "" {
		return all, false, err
	}
	if i := slices.IndexFunc(all, func(d api.Drill) bool { return d.ID == name }); i >= 0 {
		return all[i : i+1], true, nil
	}
	drills = drillsOf(all, func(workload string) bool { return workload == name })
	if len(drills) == 0 {
		if _, err := c.Workload(ctx, name); errs.KindOf(err) == errs.NotFound && err != nil {
			return nil, false, errs.New(errs.NotFound, "no service or drill is called %q", name).
				WithNext("drover list drills shows them")
		}
	}
	return drills, false, nil
}
