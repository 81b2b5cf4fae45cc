package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
)

var pageWorkloads = page{
	use:   "workloads",
	also:  []string{"ps", "ls", "list"},
	short: "list the workloads: where they run, and how",
	long: `Lists every workload of the cluster: its host, its state there, its address, how many processes and how much memory it has.

States: starting, running, stopped (every process stopped, see drover continue), migrating (running, and being copied), held (frozen by a migration), fenced (left stopped at the source of a migration: the tree lives elsewhere), exited, silent (its host is not heard of: it may live on there), lost (it went down with its host, or its host does not have it: drover show says what can be done).`,
	example: `drover workloads
drover workloads --host alpha
drover workloads --json | jq -r '.[] | select(.status.state == "lost") | .name'`,
}

func (a *app) cmdWorkloads() *cobra.Command {
	var host string
	var sel selectorFlag
	cmd := a.command(pageWorkloads, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := sel.workloads(ctx, c)
		if err != nil {
			return err
		}
		if host != "" {
			name, err := c.knownHost(ctx, host)
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(w api.Workload) bool { return w.Owner != name })
		}
		if len(all) == 0 && !sel.Empty() {
			return a.show(unmatchedView("workloads match " + sel.String()))
		}
		return a.show(workloadsView(all))
	}))
	addSelector(cmd, &sel, "workloads")
	cmd.Flags().StringVar(&host, "host", "", "only those of this host")
	return cmd
}
