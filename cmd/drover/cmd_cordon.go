package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
)

var (
	pageCordon = page{
		use: "cordon [HOST...]", short: "keep new services off hosts",
		long: `Keeps new services and moves off a host. Running services and moves in progress are not affected.`,
		example: `drover cordon alpha
drover cordon -l rack=a1`,
		exits: exits{errs.NotFound: "there is no such host, or none matches"},
	}
	pageUncordon = page{
		use: "uncordon [HOST...]", also: []string{"undrain"}, short: "allow new services on hosts again",
		long:    `Removes the cordon from a host.`,
		example: `drover uncordon alpha`,
		exits:   exits{errs.NotFound: "there is no such host, or none matches"},
	}
)

func (a *app) cmdCordon() *cobra.Command   { return a.cordoning(pageCordon, true) }
func (a *app) cmdUncordon() *cobra.Command { return a.cordoning(pageUncordon, false) }

func (a *app) cordoning(p page, on bool) *cobra.Command {
	var sel selectorFlag
	cmd := a.command(p, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		names, err := sel.hostNames(ctx, c, args)
		if err != nil {
			return err
		}
		var done render.Hosts
		for _, name := range names {
			h, err := c.Cordon(ctx, name, on)
			if err != nil && len(done) > 0 {
				return errs.New(errs.KindOf(err), "%w; done for the %s before it", err, render.Plural(len(done), "host"))
			} else if err != nil {
				return err
			}
			done = append(done, h)
		}
		return a.Show(done)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error { return sel.orNames(cmd, args, "HOST") }
	addSelector(cmd, &sel, "hosts")
	return cmd
}
