package main

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageDrain = page{
	use:   "drain [HOST...]",
	short: "move everything off hosts",
	long: `Cordons hosts and moves everything that can be moved to other hosts, placed by the rules of groups, by how used the hosts are, and by the doctor's word. What cannot move is named, with the reason. It is a plan like others: drover plan pauses, resumes and cancels it, and it survives a change of leader.

As many move at once as keeps the links busy, and one at a time stands still on a host. --max-parallel sets a number instead; with --bandwidth it is 2 a host and 4 in all.

--dry-run says what would go where, how long it would take, the longest pause, and what cannot move; it touches nothing, and ends with 0 whatever it finds. --at and --cron begin it later.

ctrl-C stops watching; the drain goes on. The hosts stay cordoned until drover uncordon, or drover return, which also brings the workloads back.`,
	example: `drover drain alpha --dry-run
drover drain alpha beta --dry-run
drover drain alpha --max-parallel 2 --deadline 30m
drover drain alpha --at 03:00
drover drain alpha --cron "0 3 * * 6"`,
	exits: exits{
		errs.Failed:      "something could not be moved, or watching was interrupted",
		errs.NotFound:    "there is no such host",
		errs.Conflict:    "it is being drained already",
		errs.Unavailable: "its worker does not answer: what runs there is not known; or no coordinator does",
	},
}

func (a *app) cmdDrain() *cobra.Command {
	var req api.DrainRequest
	var at string
	var detach bool
	var sel selectorFlag
	var move moveFlags
	cmd := a.command(pageDrain, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if at != "" && req.Cron != "" {
			return badUse(cmd, "--at and --cron exclude each other")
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
		req.Options = move.options(c.cfg.Migrate)
		report, err := c.Drain(ctx, req)
		if err != nil {
			return err
		}
		if !req.At.IsZero() {
			a.say("begins at %s", moment(req.At))
		}
		if req.DryRun || detach || !req.At.IsZero() || req.Cron != "" {
			return a.show(drainView(report))
		}
		return a.followPlan(ctx, c, report.Plan)
	})
	flags := cmd.Flags()
	configs.DurationVar(flags, &req.Deadline, "deadline", 0, "nothing new begins after it; 0 is none")
	flags.IntVar(&req.MaxParallel, "max-parallel", 0, "moves at once; 0 is as many as keep the links busy")
	flags.BoolVar(&req.DryRun, "dry-run", false, "say what would be done and do nothing")
	flags.StringVar(&at, "at", "", "when to begin, in this machine's time zone: 15:04, tomorrow 3am, 2030-01-02 15:04, or +90m")
	flags.StringVar(&req.Cron, "cron", "", "begin at each tick: minute hour day month weekday, UTC")
	flags.BoolVar(&detach, "detach", false, "return once it is in the record; drover watch shows the rest")
	addSelector(cmd, &sel, "hosts")
	move.common(flags)
	return cmd
}

// checkPace refuses a --max-parallel or a --deadline that makes no sense.
func checkPace(cmd *cobra.Command, maxParallel int, deadline time.Duration) error {
	switch {
	case maxParallel < 0:
		return badUse(cmd, "--max-parallel %d is negative", maxParallel)
	case !within(deadline, 7*24*time.Hour):
		return badUse(cmd, "--deadline %s is not between 0 and 168h", deadline)
	}
	return nil
}
