package main

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageDrain = page{
	use:   "drain [HOST...]",
	short: "move all services off hosts",
	long: `Cordons hosts and moves their services away. Services that cannot move are listed with the reason.

Services that share a host's network or files may need each other. They are all checked first, and go to one host. If one cannot go, none does, unless --split is given.

Services that drover does not manage stay behind, and are named. Unless drover cluster unmanaged says "warn", the drain is refused until they are adopted or marked with drover host keep. It then also leaves a service whose clients use the host's address, unless --leave-clients is given.

ctrl-C stops watching; the drain continues. The hosts stay cordoned until drover uncordon, or drover return, which also moves the services back.`,
	more: `Targets are chosen by group rules, utilization and the doctor's checks. A drain is a plan: it survives a change of leader, and drover plan pauses, resumes or cancels it.

By default, enough moves run at once to keep the links busy, and each host cuts over one at a time. --max-parallel sets a fixed number. With --bandwidth the default is 2 per host and 4 in total.

Connections of a service in a network may still pass through a drained host. --cut-after waits for them to end, and then resets the rest.

--dry-run prints the targets, the expected duration, the longest pause and the services that cannot move. It exits with 0 whatever it finds.

The plan is called drain-HOST. A scheduled drain does not prevent another one: if it has that name, the new plan is drain-now-HOST, drain-once-HOST (--at) or drain-cron-HOST.`,
	usual: "to fallback downtime dry-run split leave-clients start-within at detach",
	example: `drover drain alpha --dry-run
drover drain alpha beta --dry-run
drover drain alpha --max-parallel 2 --start-within 30m
drover drain alpha --at 03:00
drover drain alpha --cron "0 3 * * 6"`,
	exits: exits{
		errs.Failed:      "a service could not be moved, or watching was interrupted",
		errs.NotFound:    "there is no such host",
		errs.Conflict:    "the host is already being drained, or has such a schedule",
		errs.Refused:     "the host has unmanaged services",
		errs.Unavailable: "the host's worker or the coordinators do not answer, or the worker cannot list its unmanaged services",
	},
}

func (a *app) cmdDrain() *cobra.Command {
	var req api.DrainRequest
	var at string
	var detach bool
	var sel selectorFlag
	var move moveFlags
	var cut time.Duration
	cmd := a.command(pageDrain, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if at != "" && req.Cron != "" {
			return badUse(cmd, "--at and --cron exclude each other")
		}
		if cmd.Flags().Changed("to") && (len(req.To) == 0 || slices.Contains(req.To, "")) {
			return badUse(cmd, "--to names no host")
		}
		if cmd.Flags().Changed("cut-after") && (detach || at != "" || req.Cron != "" || cut < 0) {
			return badUse(cmd, "--cut-after takes a time from 0s on, and does not go with --detach, --at or --cron: this command does the waiting")
		}
		if req.At, err = parseAt(at, time.Now()); err != nil {
			return badUse(cmd, "--at: %s", err)
		}
		return cmp.Or(sel.orNames(cmd, args, "HOST"), checkPace(cmd, req.MaxParallel, req.Deadline), move.check())
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		hosts, err := sel.hostNames(ctx, c, args)
		if err != nil {
			return err
		}
		if req.Host = hosts[0]; len(hosts) > 1 {
			req.Also = hosts[1:]
		}
		for i, host := range req.To {
			req.To[i] = c.HostName(ctx, host)
		}
		req.Options = move.options(c.defaults)
		report, err := c.Drain(ctx, req)
		if err != nil {
			return err
		}
		if !req.At.IsZero() {
			a.Say("begins at %s", render.Moment(req.At))
		}
		if req.Cron != "" {
			a.Say("repeats at %s", render.CronText(req.Cron))
			a.Say("begins at %s", render.NextTick(req.Cron, time.Now()))
		}
		if req.DryRun || detach || !req.At.IsZero() || req.Cron != "" {
			return a.Show(render.Drain(report))
		}
		if err := a.followPlan(ctx, c, report.Plan); err != nil {
			a.sayLeft(report.Unmanaged)
			if ctx.Err() == nil && errs.KindOf(err) == errs.Failed {
				a.Say("note: a drain leaves its cordons; drover return %s lifts them, and brings back what has moved", strings.Join(hosts, " "))
			}
			return err
		}
		if cmd.Flags().Changed("cut-after") {
			if err := a.cutAfter(ctx, c, hosts, cut); err != nil {
				return err
			}
		} else {
			a.printTransit(ctx, c, hosts)
		}
		return a.confirmEmpty(ctx, c, hosts)
	})
	flags := cmd.Flags()
	configs.DurationVar(flags, &cut, "cut-after", 0, cutAfterUsage)
	addStartWithin(flags, &req.Deadline)
	flags.IntVar(&req.MaxParallel, "max-parallel", 0, "number of concurrent moves (default: enough to keep the links busy)")
	flags.StringSliceVar(&req.To, "to", nil, "the only hosts that may get the services (default: any)")
	flags.BoolVar(&req.DryRun, "dry-run", false, "print what would happen without doing it")
	flags.StringVar(&at, "at", "", "start time in the local time zone: 15:04, tomorrow 3am, 2030-01-02 15:04 or +90m")
	flags.StringVar(&req.Cron, "cron", "", cronUsage)
	flags.BoolVar(&detach, "detach", false, "return once the plan is recorded; follow it with drover watch")
	addSplit(flags, &req.Split)
	addSelector(cmd, &sel, "hosts")
	move.common(flags)
	move.leaving(flags)
	return cmd
}

func addSplit(flags *pflag.FlagSet, split *bool) {
	flags.BoolVar(split, "split", false, "part services that may need each other: move those that can go, each to its best host")
}

func addStartWithin(flags *pflag.FlagSet, limit *time.Duration) {
	configs.DurationVar(flags, limit, "start-within", 0, "start no move after this time; those that have begun go on (default: no limit)")
}

// checkPace refuses a --max-parallel or a --start-within that makes no sense.
func checkPace(cmd *cobra.Command, maxParallel int, deadline time.Duration) error {
	switch {
	case maxParallel < 0:
		return badUse(cmd, "--max-parallel %d is negative", maxParallel)
	case !within(deadline, 7*24*time.Hour):
		return badUse(cmd, "--start-within %s is not between 0 and 168h", deadline)
	}
	return nil
}
