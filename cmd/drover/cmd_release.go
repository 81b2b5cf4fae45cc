package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var (
	pageRelease = page{
		use:   "release [SERVICE]",
		short: "stop managing adopted services, and leave them running",
		long: `Reverses drover adopt. The service keeps running on its current host, under systemd, docker or podman if it was adopted from them. drover forgets the service. A protected one needs drover unprotect first. An address in a cluster network is taken away. set/NAME, or a compose project's name, releases all members.

Hosts that the service has left still cannot start its unit, because their data is old. See drover rearm.

--all is the way out of drover. It releases every adopted service, and lists the files that moves have set aside. It also ends their protection, which deletes their restore points, and has each host add its services' addresses at boot. A service that cannot be released stays as it is, and so does its set. See docs/operations.md.`,
		example: `drover release db
drover release --all --dry-run
drover release --all`,
		exits: exits{
			errs.NotFound: "there is no such service",
			errs.Conflict: "the service is moving or protected",
			errs.Refused:  "the service was not adopted; with --all, a service stays",
		},
	}
	pageRearm = page{
		use:   "rearm UNIT",
		short: "let a host start a unit that a service has taken away",
		long: `A host that an adopted unit has left cannot start it, even after drover rm or drover release. It would start a second server, on the data from before the move.

Without --old-data the command changes nothing. It prints which service took the unit away and when, and the last change in each data directory on the host.

With --old-data that data returns to its paths, and the host can start the unit again. The command does not start it. First make sure that the service runs nowhere else, and that this data is what it should have.`,
		example: `drover rearm postgresql@17-main.service --host alpha
drover rearm postgresql@17-main.service --host alpha --old-data`,
		exits: exits{
			errs.NotFound: "there is no such host",
			errs.Conflict: "a service still has the unit",
			errs.Refused:  "--old-data is missing",
		},
	}
)

func (a *app) cmdRelease() *cobra.Command {
	var all, dry bool
	cmd := a.command(pageRelease, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		if all {
			return a.releaseEverything(ctx, c, dry)
		}
		o, err := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbRelease, Target: args[0]}, nil)
		if err != nil {
			return err
		}
		v := render.Removed{Confirmation: render.Confirmation{Done: "released", Name: o.On.Name}, Workload: o.On.Name}
		for _, r := range o.Results() {
			v.Files = append(v.Files, r.Released.Files...)
			v.Address = cmp.Or(v.Address, r.Released.Address)
			v.Inherited = append(v.Inherited, r.Released.Inherited...)
			if o.On.Kind != api.KindSet {
				v.Removal = r.Released.Removal
			}
		}
		return a.Show(v)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case all && len(args) > 0:
			return badUse(cmd, "SERVICE and --all exclude each other")
		case !all && len(args) == 0:
			return badUse(cmd, "SERVICE is missing, or --all")
		case !all && dry:
			return badUse(cmd, "--dry-run is only for --all")
		}
		return nil
	}
	cmd.Flags().BoolVar(&all, "all", false, "hand every adopted service back, also protected ones, so that drover can be removed")
	cmd.Flags().BoolVar(&dry, "dry-run", false, "with --all: print what would happen")
	return cmd
}

// releaseEverything is drover release --all.
func (a *app) releaseEverything(ctx context.Context, c *cluster, dry bool) error {
	o, failed := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbRelease, All: true, DryRun: dry}, nil)
	if o.Ended.IsZero() {
		return failed
	}
	v := &render.Leaving{DryRun: dry, Workloads: []render.Released{}}
	for _, r := range o.Results() {
		if r.Released == nil {
			v.Workloads = append(v.Workloads, render.Released{Name: r.Name, Host: r.Workload.Owner, Result: render.HasEnded})
		} else {
			v.Workloads = append(v.Workloads, render.NewReleased(*r.Workload, *r.Released, r.Failure.Err()))
		}
	}
	hosts, unknown := c.Hosts(context.WithoutCancel(ctx))
	v.AddHosts(hosts)
	return cmp.Or(a.Show(v), failed, operation.Unreleased(o), unknown)
}

func (a *app) cmdRearm() *cobra.Command {
	var host string
	var confirm bool
	cmd := a.command(pageRearm, a.askOne(func(ctx context.Context, c *cluster, unit string) error {
		host = c.HostName(ctx, host)
		d, err := c.Rearm(ctx, host, workerapi.RearmRequest{Unit: unit, Confirm: confirm})
		if err != nil {
			return err
		}
		if err := a.Show(render.Disarmed{Disarmed: d, Host: host}); err != nil || d.Rearmed {
			return err
		}
		return errs.New(errs.Refused, "on %s, %s would start on the data that it has left there; nothing was changed", host, unit).
			WithNext("if that is right, and it runs nowhere else: drover rearm %s --host %s --old-data", workload.ShellWord(unit), host)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case args[0] == "":
			return badUse(cmd, "UNIT is missing")
		case host == "":
			return badUse(cmd, "--host is missing")
		}
		return nil
	}
	cmd.Flags().StringVar(&host, "host", "", "host that is to start the unit again; required")
	cmd.Flags().BoolVar(&confirm, "old-data", false, "confirm that the unit may start on the data of that host")
	return cmd
}
