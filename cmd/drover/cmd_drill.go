package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageDrill = page{
	use:   "drill [WORKLOAD|PLAN.yaml...]",
	short: "try whether workloads could be recovered, without touching them",
	long: `Restores each workload from its newest restore point on a host that keeps it, as drover recover would, asks whether it works, and removes it again. The workload itself runs on: the copy has a network of its own, which reaches nobody, and copies of the files.

A workload works if all of --tcp, --http and --command pass; without any, those are asked that drover protect has remembered; without those, it is enough that it runs.

A plan, as for drover recover, is drilled group by group, with its probes and limits. The report then also says what would have been lost of the whole site at most, and when all of it would have answered. Workloads that cannot be drilled are skipped.

Workloads are drilled side by side, a few on a host. One for which a host has no memory waits until others are done. ctrl-C ends the drill, and the hosts remove what it has made.

The report says how old the point was, which is what would have been lost, and how long it took until the workload ran and answered. drover drills lists earlier ones.

--cron repeats it: a plan called --name drills at each tick. drover plan pauses, resumes and cancels it, and drover plans shows how its last drill went.

Adopted workloads and those with shared volumes cannot be drilled: the copy would write to files that are in use.`,
	example: `drover drill web --http 8080/health
drover drill redis cache --tcp 6379 --command 'redis-cli ping' --within 1m
drover drill --host alpha
drover drill site.yaml
drover drill --host alpha --cron '0 3 * * 0' --name weekly
drover drill web --point 14:00 --to beta`,
	exits: exits{
		errs.Failed:   "a workload could not have been recovered, or the drill was interrupted",
		errs.NotFound: "there is no such workload or host, or no workload of --host is protected",
		errs.Conflict: "there is a plan called --name that has not ended",
		errs.Refused:  "a workload has no restore points, was adopted, or has a shared volume",
	},
}

func (a *app) cmdDrill() *cobra.Command {
	var req api.DrillRequest
	var point, cron, name string
	var probes probeFlags
	var sel selectorFlag
	cmd := a.command(pageDrill, a.ask(func(ctx context.Context, c *cluster, _ []string) (err error) {
		if req.Workloads, err = sel.workloadNames(ctx, c, req.Workloads); err != nil {
			return err
		}
		if cron == "" {
			return a.drill(ctx, c, req)
		}
		p, err := c.ScheduleDrill(ctx, name, cron, req)
		if err != nil {
			return err
		}
		return a.show(planView(p))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		switch {
		case !sel.Empty() && (len(args) > 0 || req.Host != ""):
			return badUse(cmd, "--selector goes with neither WORKLOAD, a plan nor --host")
		case len(args) == 0 && req.Host == "" && sel.Empty():
			return badUse(cmd, "WORKLOAD is missing, or --host for all of a host, or a plan")
		case len(args) > 0 && req.Host != "":
			return badUse(cmd, "%s and --host %s are two things to drill", args[0], req.Host)
		case (cron == "") != (name == ""):
			return badUse(cmd, "--cron and --name go together: the plan needs a name")
		case cron != "" && point != "":
			return badUse(cmd, "--cron and --point exclude each other: each drill takes the newest points")
		}
		if req.Point, err = pointTime(point, time.Now()); err != nil {
			return badUse(cmd, "--point: %s", err)
		}
		req.Workloads, req.Probing = args, probes.probing()
		if i := slices.IndexFunc(args, isPlan); i >= 0 {
			if len(args) > 1 {
				return badUse(cmd, "plan %s is drilled alone", args[i])
			}
			if req.Workloads = nil; !req.Probing.Same(api.Probing{}) {
				return badUse(cmd, "plan %s says what its workloads are asked: --tcp, --http, --command and --within make no sense", args[i])
			}
			if req.Groups, err = a.readSite(args[i]); err != nil {
				return err
			}
		}
		if !sel.Empty() {
			return nil // the cluster checks the request once it has workloads
		}
		return req.Check()
	}
	addSelector(cmd, &sel, "workloads")
	flags := cmd.Flags()
	flags.StringVar(&req.Host, "host", "", "drill all protected workloads of this host")
	probes.add(flags)
	flags.StringVar(&point, "point", "",
		"take the newest point that is not younger: 14:00, 10m (ago) or 2026-01-02 15:04:05; else the newest of all")
	flags.StringVar(&req.To, "to", "",
		"host to do it on, which must keep the points; else the one with most free memory that does")
	flags.StringVar(&cron, "cron", "", "drill at each tick: minute hour day month weekday, UTC")
	flags.StringVar(&name, "name", "", "name of the plan that --cron makes")
	return cmd
}

// drill shows a drill to its end.
func (a *app) drill(ctx context.Context, c *cluster, req api.DrillRequest) error {
	d := api.Drill{Began: time.Now(), Asked: req.Point}
	err := c.Drill(ctx, req, func(p api.DrillProgress) error {
		d.ID = p.Drill
		i := slices.IndexFunc(d.Results, func(r api.DrillResult) bool { return r.Workload == p.Workload })
		if i < 0 {
			i, d.Results = len(d.Results), append(d.Results, api.DrillResult{})
		}
		d.Results[i] = p.DrillResult
		return a.update(drillProgress{p, d.Results})
	})
	switch {
	case errors.Is(err, context.Canceled) || ctx.Err() != nil:
		return errs.New(errs.Failed, "interrupted: the hosts remove what the drill has made, and the workloads run on")
	case err != nil:
		return err
	}
	order := api.Members(req.Groups) // else all are -1
	slices.SortFunc(d.Results, func(a, b api.DrillResult) int {
		return cmp.Or(slices.Index(order, a.Workload)-slices.Index(order, b.Workload), strings.Compare(a.Workload, b.Workload))
	})
	if err := a.conclude(drillView(d)); err != nil {
		return err
	}
	if failed := len(d.Results) - drillView(d).count(api.DrillPassed, api.DrillSkipped); failed > 0 {
		return errs.New(errs.Failed, "%d of %s did not pass", failed, plural(len(d.Results), "workload")).
			WithNext("drover drills %s", d.ID)
	}
	return nil
}
