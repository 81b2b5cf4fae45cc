package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/internal/errs"
	"drover/views"
	"drover/views/web"
)

var pageWeb = page{
	use: "web", short: "serve a live page of the cluster on this machine",
	long: `Prints the address of a page with the cluster's health, hosts, services and sets with their logs, moves, plans, restore points, drills, networks and activity, and serves it until ctrl-C. The page listens on loopback only and asks the cluster with your key.

The address contains a secret that changes with each start. Whoever has it on this machine sees what you see and, with --control, acts in your name.`,
	example: `drover web`,
	exits:   exits{errs.Conflict: "the port is in use"},
}

func (a *app) cmdWeb() *cobra.Command {
	var listen string
	var o web.Options
	cmd := a.command(pageWeb, func(cmd *cobra.Command, _ []string) error {
		l, err := views.Listen(listen, true)
		if err != nil {
			return err
		}
		defer l.Close()
		return a.watchCluster(cmd, func(ctx context.Context, c *views.Cluster, cfg configs.Client) error {
			o.Moves = (&moveFlags{flags: cmd.Flags()}).options(cfg.Migrate)
			s, err := web.New(c, o)
			if err != nil {
				return err
			}
			if err := a.Show(urlView{"http://" + l.Addr().String() + s.Path()}); err != nil {
				return err
			}
			a.Say("Open this address in a browser, and keep it to yourself. ctrl-C ends the page.")
			return views.Serve(ctx, l, s)
		})
	})
	cmd.Flags().StringVar(&listen, "listen", "127.0.0.1:0", "loopback address and port; port 0 picks a free one")
	cmd.Flags().BoolVar(&o.Control, "control", false, "let the page act: adopt, move, restart, protect and recover services; prepare, drain and maintain hosts")
	return cmd
}
