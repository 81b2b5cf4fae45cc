package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

var pageMigrations = page{
	use:   "moves [SERVICE]",
	also:  []string{"migrations"},
	short: "list moves, newest first",
	long:  `Lists moves, newest first: running ones with their phase, finished ones with their outcome and pause. A service name limits the list to that service. The move of a set is one row, with its longest pause; --verbose and --json list each member.`,
	example: `drover list moves
drover list moves web --json`,
	exits: exits{errs.NotFound: "there is no such service"},
}

func (a *app) cmdMigrations() *cobra.Command {
	var sel selectorFlag
	cmd := a.command(pageMigrations, nil)
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		name := ""
		if len(args) > 0 {
			var err error
			if name, err = c.workloadName(ctx, args[0], false); err != nil {
				return err
			}
			if err := workload.ValidName("service", name); err != nil {
				return err
			}
		}
		all, err := c.Migrations(ctx, name)
		if err != nil {
			return err
		}
		if len(all) == 0 && name != "" {
			if _, err := c.Workload(ctx, name); err != nil {
				return err
			}
		}
		chosen, err := sel.workloadFilter(ctx, c)
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(m api.Migration) bool { return !chosen(m.Workload) })
		return a.Show(render.Migrations(all))
	})
	addSelector(cmd, &sel, "services")
	return cmd
}
