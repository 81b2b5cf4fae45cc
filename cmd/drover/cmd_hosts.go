package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/internal/errs"
)

var (
	pageHosts = page{
		use: "hosts", short: "list the hosts and what they offer",
		long: `Lists the hosts that have joined: whether their worker is heard of, whether they are cordoned, whether its certificates run out within six hours, free memory, load, CRIU's version and the kernel. Silent means that nothing was heard for five seconds.`,
		example: `drover hosts
drover hosts -l rack=a1`,
	}
	pageHostRemove = page{
		use: "rm HOST", short: "forget a host",
		long: `Forgets a host that has no workload any more: its worker's certificate opens nothing from then on. Drain it first. To come back it joins again, with a new token.

--off removes a host that has died, with the workloads that it had. It is your word that the machine is switched off, or cut off for good: its trees must not run any more. The workloads stay listed as lost, with their host, command and volumes. drover restore brings one back from a checkpoint, drover run starts its program anew, and drover rm forgets it. If the machine still runs, so do its trees, and one that you bring back exists twice until the machine is switched off, or has joined again. A host that answers is refused, and so is one that has a part in a migration that may yet save the tree: what it says to do decides that first.

Another machine may join under the same name afterwards.`,
		example: `drover host rm gamma
drover host rm gamma --off`,
		exits: exits{
			errs.NotFound: "there is no such host",
			errs.Conflict: "it still has workloads, or a part in a migration that is not decided",
			errs.Refused:  "--off, and it answers",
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
			return a.show(unmatchedView("hosts match " + sel.String()))
		}
		return a.show(hostsView(all))
	}))
	addSelector(cmd, &sel, "hosts")
	return cmd
}

func (a *app) cmdHost() *cobra.Command {
	family := &cobra.Command{Use: "host", Short: "limit what a host sends, forget it, or drain it at its shutdown"}
	family.AddCommand(a.cmdHostLimit(), a.cmdHostRemove(), a.cmdHostStopping(), a.cmdHostStarted())
	return family
}

func (a *app) cmdHostRemove() *cobra.Command {
	var o api.RemoveHostOptions
	cmd := a.command(pageHostRemove, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		removed, err := c.RemoveHost(ctx, name, o)
		if err != nil {
			return err
		}
		return a.show(hostRemovedView{doneView{"removed", name}, removed})
	}))
	cmd.Flags().BoolVar(&o.Off, "off", false, "it does not answer: your word that the machine is switched off for good, and its workloads are lost")
	return cmd
}
