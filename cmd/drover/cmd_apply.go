package main

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageApply = page{
	use:   "apply FILE",
	short: "create and update services from a file, or run a plan of moves",
	long: `Reads a YAML file, or standard input for "-". It holds either definitions of services or a plan of moves. Unknown keys and invalid values are reported with their line before anything is changed. Write durations as 300ms or 5m, and sizes as 100MB.

Definitions use the flags of drover run, adopt and protect as keys. drover show --yaml writes them, and docs/services.md lists the keys.

    groups:
      - {name: front, apart: host, moving: 1}
    services:
      - name: cache
        command: [redis-server, --dir, /data]
        volumes: [/srv/cache:/data]
        restart: on-failure
        env_file: cache.env     # relative to this file
        labels: {tier: front}
        group: front
        protect: {every: 1m}
      - name: db
        unit: postgresql@17-main.service
        host: alpha             # where it is adopted; a move is no difference

Missing services are created, and those that differ are updated as by drover update, in the file's order. An omitted key gets its default, but volumes, jobs, labels, group, protect and the environment stay. A list of volumes that lacks one of the service is refused; drover update --remove-volume drops it. No service is moved or removed, and none that has ended is started. ctrl-C stops at the current service; repeat the command to continue.

A plan is an ordered list of moves, with limits and a rule for failures. It survives a change of leader. Use drover plan to pause, resume or cancel it.

    name: friday
    migrations:               # started in this order, within the limits
      - workload: web
        to: beta              # a host, or anywhere
        options: {downtime: 200ms, bandwidth: 100MB}
      - {workload: cache, to: anywhere}
    parallel: 4               # concurrent moves in total
    per_source: 2             # concurrent moves from one host
    per_target: 2             # concurrent moves to one host
    by_links: false           # true, in place of those three: keep links busy
    on_failure: continue      # or stop, or move-back to undo finished moves
    split: false              # true parts services that may need each other
    start_at: 2030-01-02 03:04 # in UTC; or 2030-01-02T03:04:05+01:00
    cron: "0 3 * * 6"         # or repeat, in UTC; or 0 3 * * 6 Europe/Paris
    start_within: 30m         # start no move after this time

Options of a move: fallback, mode, policy, downtime, strict, patience, throttle, max_rounds, tracker, compression, bandwidth, probation, deadline, freeze_deadline, reset_connections, final_state, source_final_state. A plan's own deadline is the older name of start_within.

Services of one host with the same "to" go together or not at all, as in drover drain.

--dry-run checks a plan as if it began now. It copies nothing, and exits with 0 whatever the doctor finds.

The command follows the plan to its end, unless start_at or cron schedules it for later. ctrl-C stops watching; the plan continues.`,
	example: `drover apply services.yaml --dry-run
drover apply services.yaml
drover apply friday.yaml --dry-run
drover apply friday.yaml
drover apply - --detach < friday.yaml`,
	exits: exits{
		errs.Failed:   "a service was not created, updated or moved, or the command was interrupted",
		errs.NotFound: "there is no such file, service or host",
		errs.Conflict: "another plan with that name is in progress, or no update can make a service match",
		errs.Refused:  "a service cannot be protected as defined",
	},
}

func (a *app) cmdApply() *cobra.Command {
	var detach, late bool
	var spec api.PlanSpec
	var defines bool
	var defined definition.File
	var o definition.Options
	cmd := a.command(pageApply, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		text, err := a.planText(args[0], "apply")
		if err != nil {
			return err
		}
		switch defines = definition.Is(text); {
		case defines && (late || detach):
			return badUse(cmd, "%s defines services: --late and --detach are for plans", args[0])
		case defines:
			defined, err = a.readDefinitions(args[0], text)
		default:
			if spec, err = readPlan(args[0], text); err == nil && cmd.Flags().Changed("grace") {
				return badUse(cmd, "%s defines no services: --grace is not for plans", args[0])
			}
		}
		return cmp.Or(err, checkGrace(cmd, &o.Grace))
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, file string) error {
		if defines {
			return a.applyDefinitions(ctx, c, file, defined, o)
		}
		if !late && spec.Cron == "" && !spec.StartAt.IsZero() && spec.StartAt.Before(time.Now()) {
			if _, err := c.Plan(ctx, spec.Name); err != nil { // an already recorded plan is only shown
				return errs.New(errs.Invalid, "plan %s was to start at %s, which has passed", spec.Name, render.Moment(spec.StartAt)).
					WithNext("change its start_at, or begin it now with --late")
			}
		}
		spec.DryRun = o.DryRun
		p, err := c.Apply(ctx, spec)
		if err != nil {
			return err
		}
		if o.DryRun {
			return a.Show(render.CheckedPlan(p))
		}
		later := spec.Cron != "" || !spec.StartAt.IsZero() && p.NextRun.Equal(spec.StartAt) // the cluster moves a time that is past to now
		if detach || later {
			return a.Show(render.Plan(p))
		}
		return a.followPlan(ctx, c, p.Spec.Name)
	})
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "print how the services differ from their definitions, or what the doctor says to a plan's moves, and change nothing")
	addGrace(cmd, &o.Grace)
	cmd.Flags().BoolVar(&late, "late", false, "start now if start_at has passed")
	cmd.Flags().BoolVar(&detach, "detach", false, "return once the plan is recorded; follow it with drover watch")
	return cmd
}
