package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/internal/errs"
)

var (
	pageLimit = page{
		use: "limit MOVE RATE", short: "change the bandwidth limit of a move",
		long: `Changes the bandwidth limit of a move in progress, in bytes per second on the wire: 100MB, 1GiB or none. The limit applies at once and survives a change of leader. The cut-over is never limited. A service name selects its current move.

A limit set by drover host limit also applies.`,
		example: `drover limit web 20MB
drover limit web none`,
		exits: exits{
			errs.NotFound: "there is no such move, or the service is not moving",
			errs.Conflict: "the move has reached the freeze or has ended",
		},
	}
	pageHostLimit = page{
		use: "limit HOST RATE", short: "limit the total bandwidth of a host's outgoing moves",
		long: `Limits the total bandwidth of moves from a host, in bytes per second on the wire: 100MB, 1GiB or none. The limit stays until changed, and reaches running moves within a second. They share it equally; a move with a lower limit leaves the rest to the others. Cut-overs are never limited.`,
		example: `drover host limit alpha 100MB
drover host limit alpha none`,
		exits: exits{errs.NotFound: "there is no such host"},
	}
)

func (a *app) cmdLimit() *cobra.Command {
	return a.limiting(pageLimit, func(ctx context.Context, c *cluster, name string, rate int64) error {
		m, err := migrationOf(ctx, c, name)
		if err != nil {
			return err
		}
		if m, err = c.LimitMigration(ctx, m.ID, rate); err != nil {
			return err
		}
		return a.Show(render.Migration(m))
	})
}

func (a *app) cmdHostLimit() *cobra.Command {
	return a.limiting(pageHostLimit, func(ctx context.Context, c *cluster, name string, rate int64) error {
		h, err := c.LimitHost(ctx, name, rate)
		if err != nil {
			return err
		}
		return a.Show(render.Host(h))
	})
}

// limiting builds a command that takes a name and a rate. It checks the rate before calling the cluster.
func (a *app) limiting(p page, f func(ctx context.Context, c *cluster, name string, rate int64) error) *cobra.Command {
	cmd := a.command(p, nil)
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		if _, rate, ok := strings.Cut(err.Error(), " in -"); ok && rate != "" && rate[0] >= '0' && rate[0] <= '9' { // -3 looks like a flag
			a.choosePrinter()
			return badUse(cmd, "RATE: -%s is below zero; none lifts the limit", rate)
		}
		return cmd.Root().FlagErrorFunc()(cmd, err)
	})
	var rate configs.Size
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		text := strings.TrimSuffix(args[1], "/s")
		if text == "none" {
			return nil
		}
		if rate, err = configs.ParseSize(text); err != nil {
			return badUse(cmd, "RATE: %s, or none", err)
		}
		return nil
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error { return f(ctx, c, args[0], int64(rate)) })
	return cmd
}
