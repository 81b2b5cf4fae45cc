package main

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/reason"
)

var pageMaintain = page{
	use:   "maintain [HOST...]",
	short: "drain hosts, patch and reboot them, a few at a time",
	long: `Takes the hosts that are named, or that -l chooses now, through a rolling maintenance, --by at a time: it drains them, has each one's worker run the command of --do as root, waits for a new boot id and a healthy worker, uncordons them, and goes on with the next. Workloads go to hosts that are done where they can, so that most move once; --return brings them back instead. Only admins may do this.

The command is given to /bin/sh -c, runs at most once on a host, and only while no workload lives there. It is expected to reboot the host; for one that does not, say --no-reboot.

A host that cannot be drained, a command that fails and a host that is not back within --timeout stop the maintenance. That host stays cordoned, and drover maintenance resume goes on. Hosts on which coordinators run go down only while a majority of the coordinators stays.

With --window nothing begins outside the window, and what is left goes on when it next opens.

ctrl-C stops watching; the maintenance goes on, also under another leader. drover maintenance shows, pauses, resumes and cancels it. docs/fleets.md has the details.`,
	example: `drover maintain alpha beta --do 'systemctl reboot' --dry-run
drover maintain -l rack=a1 --by 3 --do 'apt-get -y upgrade && systemctl reboot' --window 'Sat 02:00-06:00 Europe/Paris'
drover maintain alpha --do 'fstrim --all' --no-reboot --return`,
	exits: exits{
		errs.Failed:   "it has stopped at a host or was cancelled, or watching was interrupted",
		errs.NotFound: "there is no such host, or none matches",
		errs.Conflict: "a host is in another maintenance, or --name is taken",
		errs.Refused:  "a host takes no commands, or the coordinators have no majority without it",
	},
}

var (
	maintenanceExits    = exits{errs.NotFound: "there is no such maintenance", errs.Conflict: "its state forbids it"}
	pageMaintenanceList = page{
		use: "list", also: []string{"ls"}, short: "list the maintenances",
		long:    `Lists the last 50 maintenances, oldest first: who asked for which command, and how far each has come.`,
		example: `drover maintenance list`,
	}
	pageMaintenanceShow = page{
		use: "show MAINTENANCE", short: "say how each host of a maintenance stands",
		long:    `Says what a maintenance waits for, how each host stands, and when it ran the command. Of a command that has failed it shows the end of the output; --json has that of every host.`,
		example: `drover maintenance show maint-1`,
		exits:   exits{errs.NotFound: maintenanceExits[errs.NotFound]},
	}
	pageMaintenanceWatch = page{
		use: "watch MAINTENANCE", short: "follow a maintenance to its end",
		long:    `Shows a maintenance until it has ended or stopped. ctrl-C stops watching; the maintenance goes on.`,
		example: `drover maintenance watch maint-1`,
		exits:   exits{errs.Failed: pageMaintain.exits[errs.Failed], errs.NotFound: maintenanceExits[errs.NotFound]},
	}
	pageMaintenancePause = page{
		use: "pause MAINTENANCE", short: "begin no further move or command", exits: maintenanceExits,
		long:    `Begins no further move or command. Moves under way go on to their end. A host whose command has begun is seen through, and uncordoned when it is back.`,
		example: `drover maintenance pause maint-1`,
	}
	pageMaintenanceResume = page{
		use: "resume MAINTENANCE", short: "go on with a maintenance that is paused or has failed", exits: maintenanceExits,
		long: `Goes on with a maintenance. A host at which it has failed goes on where it was: it is drained again, or waited for again. A command that has run is not run a second time, unless you say --again.

To go on with another command, begin a new maintenance of the hosts that are left. It takes the place of the one that has failed.`,
		example: `drover maintenance resume maint-1
drover maintenance resume maint-1 --skip`,
	}
	pageMaintenanceCancel = page{
		use: "cancel MAINTENANCE", short: "end a maintenance", exits: maintenanceExits,
		long:    `Ends a maintenance for good. Its drain is cancelled, and hosts that have not run the command are uncordoned. A command that has begun is not killed: its host is seen through, and uncordoned when it is back.`,
		example: `drover maintenance cancel maint-1`,
	}
)

func (a *app) cmdMaintain() *cobra.Command {
	var spec api.MaintenanceSpec
	var sel selectorFlag
	var move moveFlags
	var dry, detach bool
	cmd := a.command(pageMaintain, a.ask(func(ctx context.Context, c *cluster, args []string) (err error) {
		if spec.Hosts, err = sel.hostNames(ctx, c, args); err != nil {
			return err
		}
		spec.Options = move.options(c.cfg.Migrate)
		m, err := c.Maintain(ctx, spec, dry)
		switch {
		case err != nil:
			return err
		case dry:
			return a.show(wavesView(m))
		case detach:
			return a.show(maintenanceView(m))
		}
		return a.followMaintenance(ctx, c, m.Spec.Name, true)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if err := sel.orNames(cmd, args, "HOST"); err != nil {
			return err
		}
		if cmd.Flags().Changed("window") && spec.Window == "" {
			return badUse(cmd, "--window is empty")
		}
		if err := spec.Check(); err != nil {
			return err
		}
		return move.check()
	}
	addSelector(cmd, &sel, "hosts")
	flags := cmd.Flags()
	flags.StringVar(&spec.Command, "do", "", "the command that each host runs as root once it is drained")
	flags.IntVar(&spec.AtOnce, "by", 1, "hosts at a time")
	flags.BoolVar(&spec.NoReboot, "no-reboot", false, "the command does not reboot the host: go on when it has exited with 0")
	flags.BoolVar(&spec.Return, "return", false, "bring a host's workloads back when it is done")
	flags.StringVar(&spec.Window, "window", "", "when it may work, as 'Sat 02:00-06:00 Europe/Paris' or 'Mon-Fri 22:00-04:00 UTC'")
	configs.DurationVar(flags, &spec.Timeout, "timeout", 30*time.Minute, "how long a host may take from its command until it is back")
	flags.StringVar(&spec.Name, "name", "", "name of the maintenance (default: maint-1, maint-2, …)")
	flags.IntVar(&spec.MaxParallel, "max-parallel", 0, "moves at once in a drain; 0 is the cluster's default")
	flags.BoolVar(&dry, "dry-run", false, "check the hosts, say which would go together, and do nothing")
	flags.BoolVar(&detach, "detach", false, "return once it is in the record")
	move.common(flags)
	return cmd
}

func (a *app) cmdMaintenance() *cobra.Command {
	family := &cobra.Command{Use: "maintenance", Short: "look at maintenances, pause, resume, cancel or watch one"}
	family.AddCommand(
		a.command(pageMaintenanceList, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
			all, err := c.Maintenances(ctx)
			if err != nil {
				return err
			}
			return a.show(maintenancesView(all))
		})),
		a.command(pageMaintenanceShow, a.askOne(func(ctx context.Context, c *cluster, name string) error {
			all, err := c.Maintenances(ctx)
			if err != nil {
				return err
			}
			m, err := api.FindMaintenance(all, name)
			if err != nil {
				return err
			}
			return a.show(maintenanceView(m))
		})),
		a.command(pageMaintenanceWatch, a.askOne(func(ctx context.Context, c *cluster, name string) error {
			return a.followMaintenance(ctx, c, name, false)
		})),
		a.steeringMaintenance(pageMaintenancePause, api.SteerPause),
		a.steeringMaintenance(pageMaintenanceResume, api.SteerResume),
		a.steeringMaintenance(pageMaintenanceCancel, api.SteerCancel),
	)
	return family
}

func (a *app) steeringMaintenance(p page, how api.Steering) *cobra.Command {
	cmd := a.command(p, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		m, err := c.SteerMaintenance(ctx, name, how)
		if err != nil {
			return err
		}
		return a.show(maintenanceView(m))
	}))
	if how != api.SteerResume {
		return cmd
	}
	again := cmd.Flags().Bool("again", false, "run the command once more on the hosts that have failed")
	skip := cmd.Flags().Bool("skip", false, "go on without the hosts that have failed; one that has run the command stays cordoned")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case *again && *skip:
			return badUse(cmd, "--again and --skip exclude each other")
		case *again:
			how = api.SteerAgain
		case *skip:
			how = api.SteerSkip
		}
		return nil
	}
	return cmd
}

// followMaintenance shows a maintenance until it has ended, or, with untilWindow, until it waits for its window.
func (a *app) followMaintenance(ctx context.Context, c *cluster, name string, untilWindow bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events, ended := watch(ctx, c, func(ctx context.Context, from api.Coordinator, f func(api.Maintenance) error) error {
		return from.WatchMaintenance(ctx, name, f)
	}, func(m api.Maintenance) bool { return !m.Ended.IsZero() })
	var last api.Maintenance
	for {
		select {
		case e := <-events:
			if e.note != "" {
				a.say("%s", e.note)
				continue
			}
			if last = e.value; !a.json && last.Ended.IsZero() && len(last.Reasons) == 0 {
				continue // the leader is between two steps
			}
			if err := a.update(maintenanceView(last)); err != nil {
				return err
			}
			if untilWindow && reason.Find(last.Reasons, reason.WaitsToStart).Code != "" {
				return a.conclude(maintenanceView(last))
			}
		case err := <-ended:
			if ctx.Err() != nil {
				return errs.New(errs.Failed, "stopped watching: maintenance %s goes on in the cluster", name).
					WithNext("drover maintenance watch %s", name)
			}
			if err != nil {
				return err
			}
			if err := a.conclude(maintenanceView(last)); err != nil {
				return err
			}
			return maintenanceOutcome(last)
		}
	}
}

// maintenanceOutcome returns why a maintenance that has ended is not done, or nil.
func maintenanceOutcome(m api.Maintenance) error {
	i := slices.IndexFunc(m.Hosts, func(h api.MaintainedHost) bool { return h.Step == api.StepFailed })
	switch {
	case m.State == api.PlanDone:
		return nil
	case m.State == api.PlanFailed && i >= 0:
		why := m.Hosts[i].Why
		return errs.New(errs.Failed, "maintenance %s has stopped: %s", m.Spec.Name, why.Text).WithNext("%s", why.Command)
	}
	return errs.New(errs.Failed, "maintenance %s was %s", m.Spec.Name, m.State)
}
