package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageDrill = page{
	use:   "drill [SERVICE|PLAN.yaml...]",
	short: "test the recovery of services while they keep running",
	long: `Restores a copy of each service from its newest restore point, probes it and removes it. The service itself keeps running: the copy has an isolated network and its own files. A set is drilled as a whole.

A copy passes if all of --tcp, --http and --command succeed. The default probes are those saved by drover protect. Without any probe, the copy has to accept a connection on each TCP port on which it listens.

Then the drill rehearses the next start: the set's units start afresh on the point's files, in a throw-away copy of that host, and must listen on their ports again. Commands of drover run and containers are not rehearsed.

The report gives the age of the point, which is the work that would be lost, and the time until the copy ran and answered. drover list drills shows earlier reports.`,
	more: `Services with shared volumes cannot be drilled, because the copy would write to files in use.

SERVICE may be a set, or any member of one. The copies of all protected members then run together and reach each other. The given probes are for the named member; in a set, for the one with an address.

A site plan (see drover recover) is drilled group by group, with its probes and time limits. The report adds the worst loss and the total recovery time. Services that cannot be drilled are skipped.

Each host drills a few services at once, as memory allows. ctrl-C ends the drill and removes the copies.

--cron creates a plan called --name that repeats the drill. Manage it with drover plan; drover list plans shows the last result.`,
	usual: "tcp http command host",
	example: `drover drill web --http 8080/health
drover drill redis cache --tcp 6379 --command 'redis-cli ping' --within 1m
drover drill --host alpha
drover drill site.yaml
drover drill --host alpha --cron '0 3 * * 0' --name weekly
drover drill web --point 14:00 --to beta`,
	exits: exits{
		errs.Failed:   "a service failed the drill, or the drill was interrupted",
		errs.NotFound: "there is no such service or host, or no service of --host is protected",
		errs.Conflict: "a plan called --name is still active",
		errs.Refused:  "a service has no restore points, or has a shared volume",
	},
}

func (a *app) cmdDrill() *cobra.Command {
	var req api.DrillRequest
	var point, cron, name string
	var probes probeFlags
	var sel selectorFlag
	cmd := a.command(pageDrill, a.ask(func(ctx context.Context, c *cluster, _ []string) (err error) {
		var named []string
		for _, typed := range req.Workloads {
			member, err := c.workloadName(ctx, typed, false)
			if err != nil {
				return err
			}
			if !slices.Contains(named, member) {
				named = append(named, member)
			}
		}
		if req.Workloads, err = sel.workloadNames(ctx, c, named); err != nil {
			return err
		}
		if cron == "" {
			return a.drill(ctx, c, req)
		}
		p, err := c.ScheduleDrill(ctx, name, cron, req)
		if err != nil {
			return err
		}
		return a.Show(render.Plan(p))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		switch {
		case !sel.Empty() && (len(args) > 0 || req.Host != ""):
			return badUse(cmd, "--selector goes with neither SERVICE, a plan nor --host")
		case len(args) == 0 && req.Host == "" && sel.Empty():
			return badUse(cmd, "SERVICE is missing, or --host for all of a host, or a plan")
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
				return badUse(cmd, "plan %s says what its services are asked: --tcp, --http, --command and --within make no sense", args[i])
			}
			if req.Groups, err = a.readSite(args[i]); err != nil {
				return err
			}
		}
		if !sel.Empty() || slices.ContainsFunc(req.Workloads, func(name string) bool { return strings.HasPrefix(name, "set/") }) {
			return nil // the cluster checks the request once it has workloads
		}
		return req.Check()
	}
	addSelector(cmd, &sel, "services")
	flags := cmd.Flags()
	flags.StringVar(&req.Host, "host", "", "drill all protected services of this host")
	probes.add(flags)
	flags.StringVar(&point, "point", "",
		"use the newest point at or before this time: 14:00, 10m (ago) or 2026-01-02 15:04:05 (default: the newest)")
	flags.StringVar(&req.To, "to", "",
		"host to drill on, among those that store the points (default: the one with most free memory)")
	flags.StringVar(&cron, "cron", "", cronUsage)
	flags.StringVar(&name, "name", "", "name of the plan that --cron creates")
	return cmd
}

// drill shows a drill to its end.
func (a *app) drill(ctx context.Context, c *cluster, req api.DrillRequest) error {
	d := api.Drill{Began: time.Now(), Asked: req.Point}
	o, failed := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbDrill, Drill: req}, func(report api.Report) error {
		p := *report.Drill
		if d.ID != p.Drill { // a later leader has begun anew
			d.ID, d.Results = p.Drill, nil
		}
		i := slices.IndexFunc(d.Results, func(r api.DrillResult) bool { return r.Workload == p.Workload })
		if i < 0 {
			i = len(d.Results)
			d.Results = append(d.Results, api.DrillResult{})
		}
		d.Results[i] = p.DrillResult
		return a.Update(render.DrillProgress{Last: p, All: d.Results})
	})
	if o.Ended.IsZero() || o.State == api.OperationCancelled || len(d.Results) == 0 {
		return failed
	}
	order := api.Members(req.Groups) // else all are -1
	slices.SortFunc(d.Results, func(a, b api.DrillResult) int {
		return cmp.Or(slices.Index(order, a.Workload)-slices.Index(order, b.Workload), strings.Compare(a.Workload, b.Workload))
	})
	return cmp.Or(a.Conclude(render.Drill(d)), failed)
}
