package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageShow = page{
	use:   "show NAME|KIND/NAME",
	short: "show the details of a service, host, move or anything else",
	long: `Shows the details of the named object. The kinds are:

  service      command, address, state and processes
  host         kernel, engine, tracker, memory, missing features, unmanaged
               services, and how much exists only there
  move         phases, rounds, pause and the doctor's findings
  plan         limits, each move's target, state, ID and reason for failure
  set          its host, protection, order, addresses, volumes and members
  operation    who asked for it, its state and its results
  maintenance  what it waits for, each host's state, when it ran the command
  drill        the full report, with each probe's answer
  group, network, coordinator, operator

Anything that is waiting, refused or unhealthy comes with a reason and a next step. If a name is ambiguous, write KIND/NAME.`,
	more: `Services, hosts and moves are searched first, and then the other kinds in the order above. docs/troubleshooting.md explains the reasons.

If a maintenance's command has failed, the end of its output is printed; --json includes that for every host.

--yaml prints a service's definition for drover apply, without the values of its environment.`,
	example: `drover show web
drover show web --yaml
drover show host/alpha
drover show plan/drain-alpha
drover show maintenance/maint-1
drover show web-667m5d3m --json | jq .blackout_ns`,
	exits: exits{
		errs.NotFound: "nothing has that name",
		errs.Conflict: "the name is ambiguous",
	},
}

func (a *app) cmdShow() *cobra.Command {
	var yaml yamlFlags
	cmd := a.command(pageShow, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		if yaml.on && !strings.Contains(name, "/") {
			name = "service/" + name
		}
		v, err := find(ctx, c, name)
		if err != nil {
			return err
		}
		if h, is := v.(render.Host); is && !yaml.on {
			v = withServices(ctx, c, h)
		}
		if !yaml.on {
			return a.Show(v)
		}
		w, is := v.(render.Workload)
		if !is {
			return errs.New(errs.Invalid, "%s is no service, so it has no definition for --yaml", name)
		}
		return a.showYAML(ctx, c, yaml, []api.Workload{api.Workload(w)})
	}))
	a.addYAML(cmd, &yaml)
	cmd.ValidArgsFunction = a.completeKinds("SERVICE|HOST|PLAN|MAINTENANCE", showable())
	return cmd
}
