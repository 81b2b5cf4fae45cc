package main

import (
	"os/signal"
	"syscall"

	"github.com/gdamore/tcell/v3"
	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/top"
	"drover/internal/errs"
)

var pageTop = page{
	use:   "top",
	short: "watch the fleet live in the terminal",
	long: `Shows problems, hosts, moves with their predicted and measured pauses, plans with their expected end, and
services with the age of their restore points. A set is one row. It refreshes every second, fits 80 columns and changes nothing. It
survives a change of leader, and says when what it shows is out of date.

Keys: 1 to 8, tab, left and right choose a list. Up, down, j, k, page up, page down, home and end choose a row. Enter
explains the row and shows its details. / filters by name, escape goes back, q quits.

With --once or --json, or if the output is not a terminal, it prints the first 200 rows of each list once.`,
	example: `drover top --once`,
}

func (a *app) cmdTop() *cobra.Command {
	var once bool
	cmd := a.command(pageTop, func(cmd *cobra.Command, _ []string) error {
		ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
		defer stop()
		cfg, err := client.LoadConfig(a.config, cmd.Flags())
		if err != nil {
			return err
		}
		feed := &top.Feed{Config: cfg, Find: find}
		defer feed.Close()
		first, err := feed.Overview(ctx, !a.json)
		if err != nil {
			return err
		}
		if once || a.json || !a.terminal {
			return a.Show(top.Overview(first))
		}
		screen, err := tcell.NewScreen()
		if err == nil {
			err = screen.Init()
		}
		if err != nil {
			return errs.New(errs.Failed, "use the terminal: %w", err).WithNext("set TERM, or use drover top --once")
		}
		defer screen.Fini()
		top.Run(ctx, screen, feed, first)
		return nil
	})
	cmd.Flags().BoolVar(&once, "once", false, "print once and exit")
	return cmd
}
