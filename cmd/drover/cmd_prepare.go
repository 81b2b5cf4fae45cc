package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

var pagePrepare = page{
	use: "prepare HOST [SERVICE...]", short: "install on a host what services need",
	long: `Makes a host able to take the services of the other hosts, or the named ones and their sets. It lists the users, packages and files that are missing there, and adds them: users with the numbers that they have on the service's host, packages with apt, and copies of units and programs that belong to no package.

No unit is started or enabled, and a service's unit that the host would start at boot is disabled. No file is replaced. On a host without apt, the command only prints the list.

It is safe to repeat. After ctrl-C, an apt that has begun runs to its end.`,
	example: `drover prepare beta --dry-run
drover prepare beta
drover prepare beta web`,
	exits: exits{errs.NotFound: "there is no such host or service", errs.Refused: "something has to be done by hand", errs.Failed: "apt or a copy has failed"},
}

func (a *app) cmdPrepare() *cobra.Command {
	var dryRun bool
	cmd := a.command(pagePrepare, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		var last api.Preparation
		req := api.PrepareRequest{Workloads: args[1:], DryRun: dryRun}
		err := c.Prepare(ctx, c.HostName(ctx, args[0]), req, func(now api.Preparation) error {
			if now.Doing != "" {
				a.Say("%s", now.Doing)
				return nil
			}
			isFirst := last.Host == ""
			if last = now; isFirst && !a.json {
				return a.Show(render.Missing(now.Missing))
			}
			return nil
		})
		if err == nil {
			err = a.Show(render.Preparation{Preparation: last, DryRun: dryRun})
		}
		switch {
		case err != nil:
			return err
		case slices.ContainsFunc(last.Left, func(m workerapi.Missing) bool { return !dryRun || m.ByHand != "" }):
			return errs.New(errs.Refused, "%s lacks what drover cannot add", last.Host).WithNext("do on %s what is listed, and repeat the command", last.Host)
		case len(last.Unknown) > 0:
			return errs.New(errs.Unavailable, "the needs of %s are not known", render.Plural(len(last.Unknown), "service")).
				WithNext("repeat the command when the listed causes are gone, or name the other services")
		}
		return nil
	}))
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only list what is missing")
	return cmd
}
