package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
)

var pageStatus = page{
	use: "status", short: "show the state of the cluster",
	long: `Shows which coordinator leads and whether the others answer. Without a majority nothing can be decided: held services stay held, and running ones keep running unless their --auto lease expires. The command then lists the reachable coordinators and the waiting moves, and exits with 6.

Members renew their certificates when a third of the lifetime is left. A member that fails to renew is marked, here or in drover list hosts, six hours before expiry.`,
	example: `drover status`,
}

func (a *app) cmdStatus() *cobra.Command {
	asked := a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		status, err := c.Cluster(ctx)
		if err != nil {
			return err
		}
		return a.Show(render.Cluster(status))
	})
	return a.command(pageStatus, func(cmd *cobra.Command, args []string) error {
		err := asked(cmd, args)
		var alone *client.NoLeaderError
		if !errors.As(err, &alone) {
			return err
		}
		if err := a.Show(render.Cluster(alone.Status)); err != nil {
			return err
		}
		return alone.Why()
	})
}
