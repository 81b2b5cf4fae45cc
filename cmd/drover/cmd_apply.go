package main

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/reason"
)

var pageApply = page{
	use:   "apply PLAN.yaml",
	short: "run a plan of migrations from a file",
	long: `Submits a plan: an ordered list of migrations, with limits and a rule for failures. The plan survives a change of leader. Use drover plan to pause, resume or cancel it. "-" reads the plan from standard input.

The file is YAML. Unknown keys and invalid values are reported with their line before anything is submitted. Write durations as 300ms or 5m, and sizes as 100MB.

    name: friday
    migrations:               # started in this order, within the limits
      - workload: web
        to: beta              # a host, or anywhere
        options: {downtime: 200ms, bandwidth: 100MB}
      - {workload: cache, to: anywhere}
    parallel: 4               # concurrent moves in total
    per_source: 2             # concurrent moves from one host
    per_target: 2             # concurrent moves to one host
    by_links: false           # true, in place of those three: enough to keep the links busy
    on_failure: continue      # or stop, or move-back to reverse the finished moves
    start_at: 2030-01-02 03:04 # UTC, unless it names a zone: 2030-01-02T03:04:05+01:00
    cron: "0 3 * * 6"         # or repeat; UTC, unless it names a zone: 0 3 * * 6 Europe/Paris
    deadline: 30m             # start no move after this time

Options of a move: policy, downtime, strict, patience, throttle, max_rounds, tracker, compression, bandwidth, probation, deadline, freeze_deadline, final_state, source_final_state.

The command follows the plan to its end, unless start_at or cron schedules it for later. ctrl-C stops watching; the plan continues.`,
	example: `drover apply friday.yaml
drover apply - --detach < friday.yaml`,
	exits: exits{
		errs.Failed:   "a workload did not move, or watching was interrupted",
		errs.NotFound: "there is no such file, workload or host",
		errs.Conflict: "another plan with that name is in progress",
	},
}

func (a *app) cmdApply() *cobra.Command {
	var detach, late bool
	var spec api.PlanSpec
	cmd := a.command(pageApply, nil)
	cmd.PreRunE = func(_ *cobra.Command, args []string) (err error) {
		spec, err = a.readPlan(args[0])
		return err
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		if !late && spec.Cron == "" && !spec.StartAt.IsZero() && spec.StartAt.Before(time.Now()) {
			if _, err := c.Plan(ctx, spec.Name); err != nil { // an already recorded plan is only shown
				return errs.New(errs.Invalid, "plan %s was to start at %s, which has passed", spec.Name, render.Moment(spec.StartAt)).
					WithNext("change its start_at, or begin it now with --late")
			}
		}
		p, err := c.Apply(ctx, spec)
		if err != nil {
			return err
		}
		later := spec.Cron != "" || !spec.StartAt.IsZero() && p.NextRun.Equal(spec.StartAt) // the cluster moves a time that is past to now
		if detach || later {
			return a.Show(render.Plan(p))
		}
		return a.followPlan(ctx, c, p.Spec.Name)
	})
	cmd.Flags().BoolVar(&late, "late", false, "start now if start_at has passed")
	cmd.Flags().BoolVar(&detach, "detach", false, "return once the plan is recorded; follow it with drover watch")
	return cmd
}

// followPlan shows a plan until its end.
func (a *app) followPlan(ctx context.Context, c *cluster, name string) error {
	events, ended := watch(ctx, c, func(c *client.Client, f func(api.Plan) error) error { return c.WatchPlan(ctx, name, f) })
	var last api.Plan
	for {
		select {
		case e := <-events:
			if e.note != "" {
				a.Say("%s", e.note)
				continue
			}
			last = e.value
			if err := a.Update(render.PlanProgress(last)); err != nil {
				return err
			}
		case err := <-ended:
			if ctx.Err() != nil {
				return errs.New(errs.Failed, "stopped watching: plan %s goes on in the cluster", name).WithNext("drover watch %s", name)
			}
			if err != nil {
				return err
			}
			if err := a.Conclude(render.Plan(last)); err != nil {
				return err
			}
			return planOutcome(last)
		}
	}
}

// planOutcome returns nil if a plan moved everything or was cancelled on request, and an error otherwise.
func planOutcome(p api.Plan) error {
	left := 0
	for _, item := range p.Items {
		if item.State != "moved" {
			left++
		}
	}
	if p.State != api.PlanFailed {
		return nil
	}
	if why := reason.Find(p.Reasons, reason.HostSilent); why.Code != "" {
		return errs.New(errs.Unavailable, "%s is not known to be empty: %s", strings.Join(p.Spec.Drained(), ", "), why.Text).WithNext("%s", why.Command)
	}
	return errs.New(errs.Failed, "plan %s has ended and %s of %d did not happen", p.Spec.Name, render.Plural(left, "move"), len(p.Items)).
		WithNext("drover plan show %s says why", p.Spec.Name)
}
