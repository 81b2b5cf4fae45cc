package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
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
	cmd := a.command(pageProtect, a.askOne(func(ctx context.Context, c *cluster, typed string) (err error) {
		name, err := c.workloadName(ctx, typed, alone)
		if err != nil {
			return err
		}
		first := firstProtections{c: c}
		defer func() { err = first.undo(ctx, err) }()
		one := func(name string, p api.Protection, named func(string) bool) (none api.Workload, _ error) {
			if !reset {
				if err := keepUnnamed(ctx, c, name, &p, named); err != nil {
					return none, err
				}
			}
			if err := offsite.apply(&p, flags.Changed); err != nil {
				return none, err
			}
			if reset || flags.Changed("keep") {
				if err := a.mindHistory(ctx, c, name, p, force || flags.Changed("keep")); err != nil {
					return none, err
				}
			}
			if reset || flags.Changed("offsite") || flags.Changed("offsite-keep") {
				if err := a.mindOffsite(ctx, c, name, p, flags.Changed, force); err != nil {
					return none, err
				}
			}
			return first.protect(ctx, name, p)
		}
		w, with, err := setProtection{p, flags.Changed, alone, reset, one}.apply(ctx, c, name)
		if err != nil {
			return err
		}
		if a.warn(w.Losses); len(with) > 0 {
			a.Say("%s is protected with %s", name, strings.Join(with, ", "))
		}
		if a.warnOfNoRecoveryKey(ctx, c); detach {
			return a.Show(render.Workload(w))
		}
		for _, other := range with {
			if _, err := a.firstPoint(ctx, c, other); err != nil {
				return err
			}
		}
		return a.awaitPoint(ctx, c, name)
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
	flags.BoolVar(&detach, "detach", false, "do not wait for the first point")
	flags.BoolVar(&reset, "reset", false, "reset all other protection settings to their defaults")
	flags.BoolVar(&force, "force", false, "let --reset delete older points and end the off-site copying")
	return cmd
}

func (a *app) cmdUnprotect() *cobra.Command {
	return a.command(pageUnprotect, a.askOne(func(ctx context.Context, c *cluster, typed string) error {
		name, err := a.unprotectOthers(ctx, c, typed)
		if err != nil {
			return err
		}
		w, err := c.Unprotect(ctx, name)
		if err != nil {
			return err
		}
		if w.Newest != nil {
			a.Say("no more restore points are taken of %s; those that it has go in a moment, unless it is lost or its host silent", name)
		}
		return a.Show(render.Workload(w))
	}))
}

// firstPointPoll is the polling interval while waiting for a workload's first restore point.
const firstPointPoll = 500 * time.Millisecond

// awaited reports whether the wait is over: a restore point exists, or none will come.
func awaited(w api.Workload) bool {
	return render.HasPoint(w) && !render.AwaitsOffsite(w) || noPoint(w) != nil
}

// noPoint returns the reason why a workload will get no restore point, or nil.
func noPoint(w api.Workload) error {
	why := reason.Find(w.Reasons, reason.PointsRefused)
	if why.Code == "" {
		why = reason.Find(w.Reasons, reason.LeaseRefused)
	}
	if why.Code == "" && w.Newest == nil {
		why = reason.Find(w.Reasons, reason.NoHostForPoints)
	}
	if why.Code == "" && render.AwaitsOffsite(w) {
		why = reason.Find(w.Reasons, reason.OffsiteFailing)
	}
	switch {
	case w.Protection == nil:
		return errs.New(errs.Conflict, "%s is no longer protected: somebody has ended that", w.Name)
	case w.Status.State == workload.Exited || w.Status.State == workload.Lost:
		return errs.New(errs.Conflict, "%s is %s", w.Name, w.Status.State).WithNext("drover show %s", w.Name)
	case why.Code != "":
		return errs.New(errs.Failed, "%s", why.Text).WithNext("%s", why.Command)
	}
	return nil
}

// awaitPoint shows a workload until its first restore point is complete.
func (a *app) awaitPoint(ctx context.Context, c *cluster, name string) error {
	w, err := a.firstPoint(ctx, c, name)
	if err != nil {
		return err
	}
	return a.Conclude(render.Workload(w))
}

// firstPoint shows the progress of a workload's first restore point, and returns the workload when that is complete.
func (a *app) firstPoint(ctx context.Context, c *cluster, name string) (api.Workload, error) {
	var last api.Workload
	poll := func(from api.Coordinator, f func(api.Workload) error) error {
		tick := time.NewTicker(firstPointPoll)
		defer tick.Stop()
		for {
			w, err := from.Workload(ctx, name)
			if err == nil {
				err = f(w)
			}
			if err != nil || awaited(w) {
				return err
			}
			select {
			case <-tick.C:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	events, ended := watch(ctx, c, func(c *client.Client, f func(api.Workload) error) error {
		return client.Watch(ctx, c, poll, awaited, f)
	})
	for {
		select {
		case e := <-events:
			if e.note != "" {
				a.Say("%s", e.note)
				continue
			}
			last = e.value
			if err := a.Update(render.PointProgress(last)); err != nil {
				return last, err
			}
		case err := <-ended:
			switch {
			case ctx.Err() != nil && render.HasPoint(last):
				return last, errs.New(errs.Failed, "stopped waiting: %s is protected, and its first off-site point is still to come", name).
					WithNext("drover list points %s", name)
			case ctx.Err() != nil:
				return last, errs.New(errs.Failed,
					"stopped waiting: %s is protected, and its first restore point is still to come", name).
					WithNext("drover list points %s", name)
			case err != nil:
				return last, err
			case !render.HasPoint(last) || render.AwaitsOffsite(last):
				return last, noPoint(last)
			}
			return last, nil
		}
	}
}
