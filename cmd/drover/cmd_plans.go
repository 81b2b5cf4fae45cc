package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
)

var pagePlans = page{
	use:     "plans",
	short:   "list plans, including drains",
	long:    `Lists the plans with their state, number of finished moves and next start time.`,
	example: `drover list plans`,
}

func (a *app) cmdPlans() *cobra.Command {
	return a.command(pagePlans, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Plans(ctx)
		if err != nil {
			return err
		}
		return a.Show(render.Plans(all))
	}))
}
