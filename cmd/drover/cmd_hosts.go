package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var (
	pageHosts = page{
		use: "hosts", short: "list the hosts",
		long: `Lists the hosts with their state, cordon, free memory, load, CRIU version and kernel. A host is silent after five seconds without a heartbeat. Certificates that expire within six hours are marked.`,
		example: `drover hosts
drover hosts -l rack=a1`,
	}
	pageHostRemove = page{
		use: "rm HOST", short: "remove a host from the cluster",
		long: `Removes an empty host and revokes its certificates. Drain it first. It, or another machine, can join under the same name with a new token.

--off removes a dead host that still has workloads. With it you confirm that the machine is powered off or permanently isolated. Its workloads stay listed as lost. Use drover restore to restore one from a checkpoint, drover run to start it again, or drover rm to remove it.

If the machine is in fact still running, a workload that you bring back runs twice until the machine is powered off or joins again. The command is refused if the host answers, or takes part in a migration that could still save the tree; the error names the next step.`,
		example: `drover host rm gamma
drover host rm gamma --off`,
		exits: exits{
			errs.NotFound: "there is no such host",
			errs.Conflict: "the host still has workloads or takes part in an undecided migration",
			errs.Refused:  "--off was given, but the host answers",
		},
	}
)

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
	family := &cobra.Command{Use: "host", Short: "limit a host's bandwidth, keep its services, remove it, or drain it at shutdown"}
	family.AddCommand(a.cmdHostLimit(), a.cmdHostKeep(), a.cmdHostRemove(), a.cmdHostStopping(), a.cmdHostStarted())
	return family
}

func (a *app) cmdHostRemove() *cobra.Command {
	var o api.RemoveHostOptions
	cmd := a.command(pageHostRemove, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		removed, err := c.RemoveHost(ctx, name, o)
		if err != nil {
			return err
		}
		return a.Show(render.HostRemoved{Confirmation: render.Confirmation{Done: "removed", Name: name}, HostRemoval: removed})
	}))
	cmd.Flags().BoolVar(&o.Off, "off", false, "confirm that the silent host is permanently off and its workloads are lost")
	return cmd
}
