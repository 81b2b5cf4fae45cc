package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageContinue = page{
	use:   "continue SERVICE",
	short: "resume a stopped service",
	long: `Resumes a service that a checkpoint, restore or move left stopped. Its sockets leave repair mode, its network is unlocked and its processes continue, except those that were stopped before the dump. A running service is left unchanged; for one that has refused the stop of a cold move, the command confirms that it still serves.

A copy left stopped on the source of a move is fenced. --host with --force returns the service to that copy, and loses everything that it did since the move. The copy on the current owner must have ended (drover stop). If the owner does not answer, power it off or isolate it permanently, then confirm that with --off. If it is in fact still running, two copies run. --force takes the role operator.`,
	example: `drover continue web
drover stop web && drover continue web --host alpha --force
drover continue web --host alpha --force --off beta`,
	exits: exits{
		errs.NotFound: "there is no such service or host, or the host has no copy",
		errs.Conflict: "the service has exited or is moving",
		errs.Refused:  "the copy is fenced (use --force), or the service may still run on its owner",
	},
}

func (a *app) cmdContinue() *cobra.Command {
	var o api.ContinueOptions
	cmd := a.command(pageContinue, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		w, err := c.Continue(ctx, name, o)
		if err != nil {
			return err
		}
		return a.Show(render.Workload(w))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if o.Off != "" && !o.Force {
			return badUse(cmd, "--off is for --force")
		}
		if o.Force && o.Host == "" {
			return badUse(cmd, "--force is for --host: say which host's copy is to run")
		}
		return nil
	}
	flags := cmd.Flags()
	flags.StringVar(&o.Host, "host", "", "host whose copy to resume (default: the service's owner)")
	flags.BoolVar(&o.Force, "force", false, "return the service to the fenced copy on --host")
	flags.StringVar(&o.Off, "off", "", "name of the silent owner, to confirm that it is permanently off")
	return cmd
}
