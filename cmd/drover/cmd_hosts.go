package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
)

var pageHosts = page{
	use: "hosts", short: "list the hosts",
	long: `Lists the hosts with their state, cordon, free memory, load, CRIU version and kernel. A host is silent after five seconds without a heartbeat. Certificates that expire within six hours are marked.`,
	example: `drover list hosts
drover list hosts -l rack=a1`,
}

func (a *app) cmdHosts() *cobra.Command {
	var sel selectorFlag
	cmd := a.command(pageHosts, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := sel.hosts(ctx, c)
		if err != nil {
			return err
		}
		if len(all) == 0 && !sel.Empty() {
			return a.Show(unmatchedView("hosts match " + sel.String()))
		}
		return a.Show(render.Hosts(all))
	}))
	addSelector(cmd, &sel, "hosts")
	return cmd
}

func (a *app) cmdHost() *cobra.Command {
	family := &cobra.Command{
		Use: "host", Short: "limit a host's bandwidth, keep its unmanaged services, or drain it at shutdown",
		Long: "See also drover list hosts, drover show host/NAME and drover rm host/NAME.",
	}
	family.AddCommand(a.cmdHostLimit(), a.cmdHostKeep(), a.cmdHostStopping(), a.cmdHostStarted())
	return family
}
