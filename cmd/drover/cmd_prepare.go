package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
)

var pagePrepare = page{
	use: "prepare HOST [SERVICE...]", short: "install on a host what services need",
	long: `Makes a host able to take the services of the other hosts, or the named ones and their sets. It lists what is missing there, and adds it: the users and groups of those hosts with their numbers and passwords, all packages that were installed there by hand with their sources, holds and timers, and copies of units and programs that belong to no package. No package is installed in an older version. An account whose number is in the way gets another, unless something runs with it.

People get their logins only on a host that has no services of its own. While the host stores restore points of those services, it follows later installations by itself.

No service is started or enabled, and a service's unit that the host would start at boot is disabled. No file is replaced. On a host without apt, the command only prints the list.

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
		show := func(now api.Preparation) error {
			if now.Doing != "" {
				a.Say("%s", now.Doing)
				return nil
			}
			isFirst := last.Host == ""
			last = now
			if isFirst && !a.json {
				return a.Show(render.Missing(now.Missing))
			}
			return nil
		}
		host := c.HostName(ctx, args[0])
		if dryRun {
			if err := c.Prepare(ctx, host, api.PrepareRequest{Workloads: args[1:], DryRun: true}, show); err != nil {
				return err
			}
			return cmp.Or(a.Show(render.Preparation{Preparation: last, DryRun: true}), operation.Unprepared(last, true))
		}
		req := api.OperationRequest{Verb: api.VerbPrepare, Target: host, Workloads: args[1:]}
		o, failed := a.operate(ctx, c, req, func(r api.Report) error { return show(*r.Preparation) })
		if len(o.Results()) == 0 {
			return failed
		}
		return cmp.Or(a.Show(render.Preparation{Preparation: last}), failed)
	}))
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only list what is missing")
	return cmd
}
