package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/retention"
)

var (
	pageProtect = page{
		use:   "protect SERVICE",
		short: "keep restore points of a service on other hosts",
		long: `Takes a restore point at each --every interval and stores it on another host. A point holds the service's memory, processes and files at one instant. If the host dies, drover recover restarts the service from the newest point, and later work is lost.

SERVICE may be a set, or any member of one; the whole set is protected. Running the command again changes only the settings given.

--tcp, --http and --command are saved as probes for drover drill. Every viewer can read them.`,
		more: `The newest point is always kept. --keep retains more: "1h" keeps all from the last hour, "24x1h" one per hour for 24 hours, and "1h,24x1h,7x1d" any point that one of the rules keeps.

The members of a set get points of the same instant, so that they are consistent after a recovery, on hosts that have their programs, units and users. --alone protects only the one, and drover health warns of the rest.

--with does the same for services on that host that are outside the set, and does not add them to it. Either way, each pauses as long as the slowest. If one moves away or is unprotected, the others continue without it. They share their settings: those not given are taken from the protected ones, and none may lose any by joining.

--offsite also copies a point at each --offsite-every interval to a bucket or a directory, encrypted, and sends only the blocks that are not there yet. The storing hosts do that, with the keys in their /etc/drover/offsite.yaml. Off-site points go only by --offsite-keep; they stay after drover unprotect and drover rm.

Points are stored on hosts that pass the doctor's checks. Such a host is replaced if it is silent for a minute, is full, stores nothing, no longer passes the checks, is cordoned or receives the service. Protection follows the service across moves until drover unprotect or drover rm.

--reset restores the defaults of the settings that are not given. New probes replace all old ones, and a new --keep deletes the points that it does not cover. --reset deletes older points, or ends the off-site copying, only with --force.

The command waits for the first point of each, and the first off-site one, unless --detach is given. ctrl-C ends only the wait. If the command fails otherwise, or the host refuses to take points, services that were unprotected stay so.`,
		usual: "every keep auto lease copies to offsite tcp http command",
		example: `drover protect web
drover protect cache --every 10s --copies 2
drover protect shop --every 5s --with db --with cache
drover protect redis --tcp 6379 --command 'redis-cli ping'
drover protect db --offsite s3://backups/drover --offsite-every 5m
drover protect job --every 15m --keep 1h,24x1h,7x1d --to beta --to gamma`,
		exits: exits{
			errs.Failed:   "the host cannot take points, or the wait was interrupted",
			errs.NotFound: "there is no such service or host",
			errs.Conflict: "the service has exited or is lost, a --with service would lose a setting, or --reset would delete points or end their copying",
			errs.Refused:  "no host can store or restore the points, the loss of one machine would defeat the protection, or a --with service runs on another host",
		},
	}
	pageUnprotect = page{
		use:   "unprotect SERVICE",
		short: "stop taking restore points of a service",
		long: `Ends a service's protection and deletes its restore points. If the service is lost or its host is silent, the points remain until it runs again or is removed.

set/NAME ends the protection of all members of a set.`,
		example: `drover unprotect web
drover unprotect cache`,
		exits: exits{errs.NotFound: "there is no such service"},
	}
)

func (a *app) cmdProtect() *cobra.Command {
	var p api.Protection
	var keep string
	var detach, reset, force, alone bool
	var flags *pflag.FlagSet
	var probes probeFlags
	var auto leaseFlags
	var offsite offsiteFlags
	cmd := a.command(pageProtect, a.askOne(func(ctx context.Context, c *cluster, target string) error {
		asked := api.ProtectRequest{Settings: p, Offsite: offsite.Offsite, Reset: reset, Force: force, Alone: alone, NoWait: detach}
		flags.Visit(func(f *pflag.Flag) { asked.Given = append(asked.Given, f.Name) })
		return a.protect(ctx, c, api.OperationRequest{Verb: api.VerbProtect, Target: target, Protect: asked})
	}))
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if p.Keep, err = retention.Parse(keep); err != nil {
			return badUse(cmd, "--keep: %s; try 1h, or 24x1h,7x1d", err)
		}
		if slices.Equal(p.To, []string{"anywhere"}) {
			p.To = nil
		}
		p.Probing = probes.probing()
		if err := auto.apply(&p); err != nil {
			return err
		}
		if err := offsite.parse(cmd); err != nil {
			return err
		}
		return p.Check()
	}
	flags = cmd.Flags()
	configs.DurationVar(flags, &p.Every, "every", time.Minute, "interval between points, 1s to 24h")
	flags.StringVar(&keep, "keep", "", "older points to keep, such as 1h,24x1h,7x1d")
	flags.StringArrayVar(&p.To, "to", nil, `host allowed to store the points (repeatable; default: anywhere)`)
	flags.IntVar(&p.Copies, "copies", 1, "number of hosts that store each point, 1 to 3")
	probes.add(flags)
	auto.add(cmd)
	offsite.add(cmd)
	flags.StringSliceVar(&p.With, "with", nil, "service on the same host, outside its set, to protect at the same instants (repeatable, or a list)")
	flags.BoolVar(&p.HoldOutput, "hold-output", false,
		"delay its packets until a point covers them: connections survive a recovery, and every answer waits for a point")
	flags.BoolVar(&alone, "alone", false, "leave out the other members of its set")
	flags.BoolVar(&detach, "detach", false, "do not wait for the first point and its trial")
	flags.BoolVar(&reset, "reset", false, "reset all other protection settings to their defaults")
	flags.BoolVar(&force, "force", false, "let --reset delete older points and end the off-site copying")
	return cmd
}

// protect follows a protection until the first restore points are complete.
func (a *app) protect(ctx context.Context, c *cluster, req api.OperationRequest) error {
	isWarned := false
	o, err := a.operate(ctx, c, req, func(r api.Report) error {
		if r.Passing {
			return a.Update(render.PointProgress(*r.Workload))
		}
		if !isWarned {
			isWarned = true
			a.warn(r.Workload.Losses)
			a.warnOfNoRecoveryKey(ctx, c)
		}
		return nil
	})
	if err != nil {
		return err
	}
	protected := render.Workload(*o.Results()[0].Workload)
	if req.Protect.NoWait {
		return a.Show(protected)
	}
	return a.Conclude(protected)
}

func (a *app) cmdUnprotect() *cobra.Command {
	return a.command(pageUnprotect, a.askOne(func(ctx context.Context, c *cluster, target string) error {
		o, err := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbUnprotect, Target: target}, nil)
		if err != nil {
			return err
		}
		results := o.Results()
		if slices.ContainsFunc(results, func(r api.Report) bool { return r.Workload.Newest != nil }) {
			a.Say("no more restore points are taken of %s; those that it has go in a moment, unless it is lost or its host silent", target)
		} else if o.On.Kind == api.KindSet {
			a.Say("no member of %s is protected now", target)
		}
		return a.Show(render.Workload(*results[0].Workload))
	}))
}
