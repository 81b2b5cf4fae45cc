package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

var (
	pageStart = page{
		use:   "start SERVICE",
		short: "start a service that has ended",
		long: `Starts a service that has finished, crashed or was stopped. It starts on the host that owns it, from the files there, and keeps its output, labels and protection. An adopted unit or container is started by its manager. set/NAME, or a compose project's name, starts all members.

The command fails if the service does not come up, or crashes in its first second. Nothing happens if the service runs. To continue from a restore point instead, use drover recover.`,
		example: `drover start job
drover stop job && drover start job`,
		exits: exits{
			errs.NotFound: "there is no such service",
			errs.Conflict: "the service is moving, or is paused and needs drover continue",
		},
	}
	pageRestart = page{
		use:   "restart SERVICE",
		short: "stop a service and start it again",
		long: `Ends the service as drover stop does, and starts it again. Its memory and connections are lost. Its volumes, output and restore points stay. A service that has ended is only started.

A program that does not end is left running, and the command fails; only --grace kills it. The command also fails if the service does not come back, or ends in its first second.

set/NAME restarts all members of a set; a compose project is stopped whole, and then started. After ctrl-C or a failed stop, the members that were stopped are started again.`,
		example: `drover restart job
drover restart job --grace 1m`,
		exits: pageStart.exits,
	}
)

func (a *app) cmdStart() *cobra.Command {
	return a.command(pageStart, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		return a.operateOn(ctx, c, api.OperationRequest{Verb: api.VerbStart, Target: name}, a.sayHowStarted)
	}))
}

func (a *app) cmdRestart() *cobra.Command {
	var grace time.Duration
	cmd := a.command(pageRestart, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		return a.operateOn(ctx, c, api.OperationRequest{Verb: api.VerbRestart, Target: name, Grace: grace}, a.sayHowStarted)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error { return checkGrace(cmd, &grace) }
	addGrace(cmd, &grace)
	return cmd
}

func (a *app) sayHowStarted(w api.Workload) {
	if w.Status.State == workload.Exited {
		a.Say("note: it has ended at once; drover logs %s shows its output", w.Name)
	}
	for _, note := range w.Status.Notes {
		a.Say("note: %s", note)
	}
}

func addGrace(cmd *cobra.Command, grace *time.Duration) {
	configs.DurationVar(cmd.Flags(), grace, "grace", 0, "kill a service that has not ended after this time, and lose what it has not saved")
}

// checkGrace refuses a negative --grace. The cluster never kills for a grace of 0, so --grace 0s becomes the shortest time.
func checkGrace(cmd *cobra.Command, grace *time.Duration) error {
	if *grace < 0 {
		return badUse(cmd, "--grace %s is negative", *grace)
	}
	if cmd.Flags().Changed("grace") {
		*grace = max(*grace, time.Millisecond)
	}
	return nil
}
