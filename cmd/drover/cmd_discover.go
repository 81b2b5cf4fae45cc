package main

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageDiscover = page{
	use:   "discover [HOST...]",
	short: "list the services that drover does not manage",
	long: `Lists the unmanaged services: systemd's units, containers and other listening programs, on all hosts or on those named. It leaves out each host's own, such as ssh and cron; drover cluster unmanaged changes that list.

The doctor looks at each service without adopting or pausing it. MOVES says how it could leave its host:

  live     a host would take it as it runs
  cold     it would have to be stopped, and started on the target
  no       no host would take it
  unknown  the doctor could not look, or has not finished

NAME is what drover adopt --all would call it, and the services of one SET must stay on one host. The first obstacle of each service follows the table. --verbose prints all objections and warnings, each with its fix. See docs/services.md.`,
	example: `drover discover
drover discover alpha --own`,
	exits: exits{
		errs.NotFound:    "there is no such host, or none matches",
		errs.Unavailable: "a host is silent or too old to tell, or the coordinators do not answer",
	},
}

func (a *app) cmdDiscover() *cobra.Command {
	var q api.UnmanagedQuery
	var sel selectorFlag
	cmd := a.command(pageDiscover, a.ask(func(ctx context.Context, c *cluster, args []string) (err error) {
		if q.Hosts, err = sel.hostNames(ctx, c, args); err != nil {
			return err
		}
		all, err := c.Discover(ctx, q)
		if err != nil {
			return err
		}
		if err := a.Show(render.Discovered(all)); err != nil {
			return err
		}
		if slices.ContainsFunc(all, func(u api.Unmanaged) bool { return slices.ContainsFunc(u.Services, api.Service.Adoptable) }) {
			a.Say("nothing was changed; drover adopt --all adopts those that have a name")
		}
		return allKnown(all)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return sel.orNames(cmd, args, "HOST")
	}
	addSelector(cmd, &sel, "hosts")
	cmd.Flags().BoolVar(&q.Own, "own", false, "also list the hosts' own services")
	return cmd
}

// allKnown returns an error if a host has not told what runs there.
func allKnown(all []api.Unmanaged) error {
	var hosts []string
	for _, u := range all {
		if u.Unknown != "" {
			hosts = append(hosts, u.Host)
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return errs.New(errs.Unavailable, "these hosts have not told what runs there: %s", errs.List(hosts)).
		WithNext("start or upgrade their workers; if drover list hosts shows no fault, open their ports in the firewalls, by default 7202/tcp")
}

// Timeouts of drover show for listing a host's services, and for the doctor's check of them. The host may just have
// died.
const (
	listedWithin = 5 * time.Second
	showWithin   = 10 * time.Second
)

// withServices adds to a host what runs there besides its workloads. That is without the doctor's word if this takes
// long, or if the caller's role does not allow it.
func withServices(ctx context.Context, c *cluster, h render.Host) render.View {
	local := make(chan *api.LocalSummary, 1)
	go func() { local <- localSummary(ctx, c, h.Name) }()
	q := api.UnmanagedQuery{Hosts: []string{h.Name}}
	soon, cancel := context.WithTimeout(ctx, listedWithin)
	defer cancel()
	all, err := c.Unmanaged(soon, q)
	if err != nil {
		all = []api.Unmanaged{{Host: h.Name, Services: []api.Service{}, Unknown: err.Error()}}
	}
	if len(all) != 1 {
		return h
	}
	if len(all[0].Services) > 0 {
		ctx, cancel := context.WithTimeout(ctx, showWithin)
		defer cancel()
		if examined, err := c.Discover(ctx, q); err == nil && len(examined) == 1 {
			all = examined
		}
	}
	return render.HostAndServices{Host: h, Unmanaged: all[0], Local: <-local}
}

// sayLeft names what goes down with hosts besides their workloads.
func (a *app) sayLeft(all []api.Unmanaged) {
	if text := render.Text(leftView(all)); text != "" {
		a.Say("%s", text)
	}
}

type leftView []api.Unmanaged

func (v leftView) WriteText(w io.Writer) { render.LeftBehind(w, v, nil) }

// confirmEmpty checks drained hosts once more, since a service may have started while the workloads moved.
func (a *app) confirmEmpty(ctx context.Context, c *cluster, hosts []string) error {
	all, err := c.Unmanaged(ctx, api.UnmanagedQuery{Hosts: hosts})
	if err != nil {
		a.Say("warning: what else runs there is not known: %s", render.OneLine(err.Error()))
		return nil
	}
	if err := api.RefuseUnmanaged(all); err != nil {
		return errs.New(errs.KindOf(err), "the services have moved, but %w", err)
	}
	a.sayLeft(all)
	return nil
}
