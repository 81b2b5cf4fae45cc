package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageRemove = page{
	use:   "rm SERVICE|KIND/NAME",
	short: "remove a service, host, coordinator, network, group or operator",
	long: `A name alone always means a service. Anything else needs its kind:

  SERVICE           one that has exited, with its output and restore points
  host/NAME         a drained host that has the only copy of nothing
  coordinator/NAME  a coordinator, permanently
  network/NAME      a network in which no service has an address
  group/NAME        a group's rules and membership; its services keep running
  operator/NAME     a person's access; their connections are closed

To forget an adopted service and leave it running, use drover release.

--off removes a dead host that still has services. With it you confirm that the machine is powered off or permanently isolated. If it is in fact still running, a service that you bring back runs twice until the machine is powered off or joins again.`,
	more: `A lost service that has points needs --force, because they may be its only copy. --force also kills a running service at once, and removes its fenced copies. To let it save its data, use drover stop first.

An adopted unit can be started again on the host that owned the service. Hosts that it has left cannot start it until drover rearm.

Volume files remain on every host where the service ended, unless a move has taken them elsewhere. The command lists those directories, and any host that did not answer.

--host removes only the leftovers on a host that does not own the service: a fenced copy, or the remains of one that has ended. The files of a copy that a move has left go too; those of one that a recovery has replaced stay. --force is required if that copy may be the last. --host with --force also deletes the files, unless they were on the host before the service. If the host has nothing but restore points that belong to no service, it deletes those.

A host is refused while it has a file, package, account, unit or job that no other host has, and that drover decide has not left there. It is also refused if it cannot tell. With --off or --force it is not asked; use --force for a host that you no longer trust.

A removed host's certificates are revoked. It, or another machine, can join under the same name with a new token. After --off its services stay listed as lost. Use drover recover or drover restore to bring one back, drover run to start it again, or drover rm to remove it. --off is refused if the host answers, or takes part in a move that could still save the service; the error names the next step.

A dead coordinator counts towards the required majority until it is removed. A leader hands over first. The command refuses to remove the last coordinator, and refuses if a majority of the remaining ones does not answer. Afterwards stop the daemon and destroy its state directory, which holds the key of the certificate authority. Add a replacement with drover token new --role coordinator and drover join; it may reuse the name. Workers and clients continue with the other coordinators in their configuration.

With the last network, the hosts remove the tunnel and their rules. The last admin cannot be removed.`,
	usual: "force off",
	example: `drover rm web
drover rm web --host alpha
drover rm host/gamma
drover rm host/gamma --off
drover rm coordinator/c2
drover rm coordinator/c2 --yes && drover token new --role coordinator
drover rm network/inner
drover rm group/front
drover rm operator/alice`,
	exits: exits{
		errs.NotFound: "there is no such object, or --host has no copy",
		errs.Conflict: "the service is moving, or it runs, has a fenced copy, or may exist only as restore points (use --force); " +
			"--host is its owner; the host has services, an undecided move or the only copy of something; " +
			"the network is in use; it is the last admin or coordinator, or too few others answer",
		errs.Refused: "--off was given, but the host answers",
	},
}

var (
	// removable lists the kinds of object that drover rm takes.
	removable = []string{"service", "host", "coordinator", "network", "group", "operator"}
	// removalFlags has the kinds to which each flag of drover rm applies.
	removalFlags = []struct {
		flag  string
		kinds []string
	}{{"host", []string{"service"}}, {"force", []string{"service", "host"}}, {"off", []string{"host"}}, {"yes", []string{"coordinator"}}}
)

// removal is one run of drover rm.
type removal struct {
	*app
	kind, name string
	service    api.RemoveOptions
	host       api.RemoveHostOptions
	confirmed  bool
}

func (a *app) cmdRemove() *cobra.Command {
	r := &removal{app: a}
	cmd := a.command(pageRemove, a.ask(r.remove))
	count := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) != 2:
		case r.host.Off && args[0] == "host/"+args[1]: // --off HOST, as other commands have it
			return nil
		case slices.Contains(removable, args[0]):
			return badUse(cmd, "a kind and a name are one argument: write %s/%s", args[0], args[1])
		}
		return count(cmd, args)
	}
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if r.kind, r.name, err = splitKind(args[0], removable...); err != nil {
			return err
		}
		r.kind = cmp.Or(r.kind, "service")
		return r.check(cmd)
	}
	cmd.ValidArgsFunction = a.completeKinds("SERVICE", removable)
	r.addFlags(cmd.Flags())
	return cmd
}

func (r *removal) addFlags(flags *pflag.FlagSet) {
	flags.StringVar(&r.service.Host, "host", "", "remove only the service's copy on this host, which must not be the owner")
	flags.BoolVar(&r.service.Force, "force", false, "kill the service and its fenced copies at once, and delete what may be the only copy; of a host, do not ask what exists only there")
	flags.BoolVar(&r.host.Off, "off", false, "confirm that the silent host is permanently off and its services are lost")
	flags.BoolVar(&r.confirmed, "yes", false, "remove a coordinator without asking for confirmation")
}

// check refuses the flags of another kind of object, since the user may mean such an object.
func (r *removal) check(cmd *cobra.Command) error {
	for _, f := range removalFlags {
		if cmd.Flags().Changed(f.flag) && !slices.Contains(f.kinds, r.kind) {
			return badUse(cmd, "--%s is for %s/NAME, and this would remove %s/%s", f.flag, f.kinds[0], r.kind, r.name)
		}
	}
	if cmd.Flags().Changed("host") && r.service.Host == "" { // perhaps an unset shell variable
		return badUse(cmd, "--host is empty, and without it the whole service would be removed")
	}
	if r.kind == "coordinator" && !r.confirmed && (!r.asks || r.json) {
		return badUse(cmd, "--yes is missing, and there is nobody to ask")
	}
	return nil
}

func (r *removal) remove(ctx context.Context, c *cluster, args []string) (err error) {
	done := render.Confirmation{Done: "removed", Name: r.name}
	var view render.View = done
	switch r.kind {
	case "coordinator":
		return r.removeCoordinator(ctx, c, r.name, r.confirmed)
	case "host":
		removed := render.HostRemoved{Confirmation: done}
		r.host.Force = r.service.Force
		removed.HostRemoval, err = c.RemoveHost(ctx, r.name, r.host)
		view = removed
	case "network":
		err = c.RemoveNetwork(ctx, r.name)
	case "group":
		_, err = c.SetGroup(ctx, api.GroupChange{Name: r.name, Dissolve: true})
	case "operator":
		err = c.SetOperator(ctx, api.Operator{Name: r.name})
	case "service":
		removed := render.Removed{Confirmation: done, Workload: r.name}
		if removed.Removal, err = c.Remove(ctx, r.name, r.service); r.service.Host != "" {
			removed.Name += " from " + r.service.Host
		} else if errs.KindOf(err) == errs.NotFound && args[0] == r.name {
			err = errs.New(errs.NotFound, "%w", err).WithNext("drover list shows the services; anything else needs its kind, as in host/%s", r.name)
		}
		view = removed
	}
	if err != nil {
		return err
	}
	return r.Show(view)
}
