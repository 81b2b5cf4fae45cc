package main

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
)

var pageWorkloads = page{
	use:   "services",
	also:  []string{"workloads"},
	short: "list the services",
	long: `Lists the services with their host, state, address, number of processes and memory. The states are:

  starting    being started
  running     running normally
  stopped     all processes are stopped; see drover continue
  migrating   running while it is copied
  held        frozen by a move
  fenced      a stopped copy left on the source of a move
  exited      it has ended, for the cause in parentheses; see drover start
  restarting  it has ended, and starts again; with --json the state is exited
  silent      its host does not answer; it may still be running
  lost        gone with its host, or missing there; see drover show

A set has a row set/NAME with its totals and its oldest point, and its members below that.

--yaml prints their definitions for drover apply, without the values of their environments.`,
	example: `drover list
drover list --host alpha
drover list --yaml > services.yaml
drover list --json | jq -r '.[] | select(.status.state == "lost") | .name'`,
}

func (a *app) cmdWorkloads(p page) *cobra.Command {
	var host string
	var sel selectorFlag
	var yaml yamlFlags
	cmd := a.command(p, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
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
		if yaml.on {
			return a.showYAML(ctx, c, yaml, all)
		}
		if len(all) == 0 && !sel.Empty() {
			return a.Show(unmatchedView("services match " + sel.String()))
		}
		return a.Show(render.Workloads(all))
	}))
	a.addYAML(cmd, &yaml)
	addSelector(cmd, &sel, "services")
	cmd.Flags().StringVar(&host, "host", "", "list only this host's services")
	return cmd
}
