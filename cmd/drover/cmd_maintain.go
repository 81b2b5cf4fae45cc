package main

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

var pageMaintain = page{
	use:   "maintain [HOST...]",
	short: "drain hosts, patch and reboot them, a few at a time",
	long: `Drains the hosts, --by at a time, and runs the --do command on each as root. The command must reboot the host unless --no-reboot is given. The next host follows when this one is back.

If a step fails, the maintenance stops, and drover maintenance resume continues it. ctrl-C stops only the watching.

A service that has moved live still runs its old libraries. The summary names those that map replaced files, and --restart-stale restarts them at the end, one at a time. Their clients are disconnected.`,
	more: `A host is uncordoned once it has a new boot ID and a healthy worker. Services prefer finished hosts, so most move only once; --return moves them back. This needs the admin role.

The command runs under /bin/sh -c, at most once per host, and only on an empty host.

Services that drover does not manage are named. Unless drover cluster unmanaged says "warn", they must be adopted or marked with drover host keep. Each host is checked again before its command.

The maintenance stops if a drain or the command fails, or a host is not back within --timeout. That host stays cordoned; continue with drover maintenance resume. A host that runs a coordinator goes down only if a majority of coordinators remains.

With --window, work starts only inside the window, and the rest waits for the next one.

--dry-run exits with 0 also if it prints obstacles.

The maintenance survives a change of leader. Manage it with drover maintenance. See docs/fleets.md.`,
	usual: "do by no-reboot return restart-stale window fallback split leave-clients dry-run selector",
	example: `drover maintain alpha beta --do 'systemctl reboot' --dry-run
drover maintain -l rack=a1 --by 3 --do 'apt-get -y upgrade && systemctl reboot' --window 'Sat 02:00-06:00 Europe/Paris'
drover maintain alpha --do 'fstrim --all' --no-reboot --return`,
	exits: exits{
		errs.Failed:   "the maintenance failed or was cancelled, or watching was interrupted",
		errs.NotFound: "there is no such host, or none matches",
		errs.Conflict: "a host is in another maintenance, or --name is taken",
		errs.Refused:  "a host refuses commands or has unmanaged services, or the coordinators have no majority without it",
	},
}

var (
	maintenanceExits    = exits{errs.NotFound: "there is no such maintenance", errs.Conflict: "the current state does not allow this"}
	pageMaintenanceList = page{
		use: "maintenances", short: "list the maintenances",
		long:    `Lists the last 50 maintenances, oldest first, with their requester, command and progress.`,
		example: `drover list maintenances`,
	}
	pageMaintenancePause = page{
		use: "pause MAINTENANCE", short: "pause a maintenance", exits: maintenanceExits,
		long:    `Starts no further move or command. Moves in progress finish. A host whose command has started is uncordoned when it is back.`,
		example: `drover maintenance pause maint-1`,
	}
	pageMaintenanceResume = page{
		use: "resume MAINTENANCE", short: "resume a paused or failed maintenance", exits: maintenanceExits,
		long: `Resumes a maintenance. A failed host is drained again or waited for again. Its command runs a second time only with --again.

To use a different command, start a new maintenance of the remaining hosts. It replaces the failed one.`,
		example: `drover maintenance resume maint-1
drover maintenance resume maint-1 --skip`,
	}
	pageMaintenanceCancel = page{
		use: "cancel MAINTENANCE", short: "cancel a maintenance", exits: maintenanceExits,
		long:    `Cancels a maintenance and its drain, and uncordons the hosts that have not run the command. A running command is not killed, and its host is uncordoned when it is back.`,
		example: `drover maintenance cancel maint-1`,
	}
)

func (a *app) cmdMaintain() *cobra.Command {
	var spec api.MaintenanceSpec
	var cut time.Duration
	var sel selectorFlag
	var move moveFlags
	var dry, detach bool
	cmd := a.command(pageMaintain, a.ask(func(ctx context.Context, c *cluster, args []string) (err error) {
		if spec.Hosts, err = sel.hostNames(ctx, c, args); err != nil {
			return err
		}
		spec.Options = move.options(c.defaults)
		m, err := c.Maintain(ctx, spec, dry)
		switch {
		case err != nil:
			return err
		case dry:
			return a.Show(render.Waves(m))
		case detach:
			return a.Show(render.Maintenance(m))
		}
		a.sayLeft(m.Unmanaged)
		return a.followMaintenance(ctx, c, m.Spec.Name, true)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if err := sel.orNames(cmd, args, "HOST"); err != nil {
			return err
		}
		if cmd.Flags().Changed("window") && spec.Window == "" {
			return badUse(cmd, "--window is empty")
		}
		if cmd.Flags().Changed("cut-after") {
			spec.CutAfter = &cut
		}
		if err := spec.Check(); err != nil {
			return err
		}
		return move.check()
	}
	addSelector(cmd, &sel, "hosts")
	flags := cmd.Flags()
	flags.StringVar(&spec.Command, "do", "", "the command that each host runs as root once it is drained")
	flags.IntVar(&spec.AtOnce, "by", 1, "number of hosts at a time")
	flags.BoolVar(&spec.NoReboot, "no-reboot", false, "expect no reboot; continue when the command exits with 0")
	flags.BoolVar(&spec.Return, "return", false, "bring a host's services back when it is done")
	flags.BoolVar(&spec.RestartStale, "restart-stale", false, "at the end, restart the services on these hosts that map replaced files")
	configs.DurationVar(flags, &cut, "cut-after", 0, cutAfterUsage)
	flags.StringVar(&spec.Window, "window", "", "maintenance window, such as 'Sat 02:00-06:00 Europe/Paris' or 'Mon-Fri 22:00-04:00 UTC'")
	configs.DurationVar(flags, &spec.Timeout, "timeout", 30*time.Minute, "time allowed from the start of the command until the host is back")
	flags.StringVar(&spec.Name, "name", "", "name of the maintenance (default: maint-1, maint-2, …)")
	flags.IntVar(&spec.MaxParallel, "max-parallel", 0, "number of concurrent moves in a drain (default: chosen by the cluster)")
	flags.BoolVar(&dry, "dry-run", false, "print each service's way and pause, the obstacles and the end time, and change nothing")
	flags.BoolVar(&detach, "detach", false, "return once the maintenance is recorded")
	addSplit(flags, &spec.Split)
	move.common(flags)
	move.leaving(flags)
	return cmd
}

func (a *app) cmdMaintenances() *cobra.Command {
	return a.command(pageMaintenanceList, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Maintenances(ctx)
		if err != nil {
			return err
		}
		return a.Show(render.Maintenances(all))
	}))
}

func (a *app) cmdMaintenance() *cobra.Command {
	family := &cobra.Command{
		Use: "maintenance", Short: "pause, resume or cancel maintenances",
		Long: "See also drover list maintenances, drover show NAME and drover watch NAME.",
	}
	family.AddCommand(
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
		return a.Show(render.Maintenance(m))
	}))
	if how != api.SteerResume {
		return cmd
	}
	again := cmd.Flags().Bool("again", false, "run the command again on the failed hosts")
	skip := cmd.Flags().Bool("skip", false, "skip the failed hosts; those that ran the command stay cordoned")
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
	var last api.Maintenance
	said := warned{}
	waitsForWindow := errors.New("it waits for its window")
	err := a.watcher(c).WatchMaintenance(ctx, name, func(m api.Maintenance) error {
		last = m
		last.Warnings = said.sayNew(a, last.Warnings)
		if !a.json && last.Ended.IsZero() && len(last.Reasons) == 0 {
			return nil // the leader is between two steps
		}
		if err := a.Update(render.Maintenance(last)); err != nil {
			return err
		}
		if untilWindow && reason.Find(last.Reasons, reason.WaitsToStart).Code != "" {
			return waitsForWindow
		}
		return nil
	})
	switch {
	case errors.Is(err, waitsForWindow):
		return a.Conclude(render.Maintenance(last))
	case ctx.Err() != nil:
		return errs.New(errs.Failed, "stopped watching: maintenance %s goes on in the cluster", name).
			WithNext("drover watch maintenance/%s", name)
	case err != nil:
		return err
	}
	if err := a.Conclude(render.Maintenance(last)); err != nil {
		return err
	}
	return maintenanceOutcome(last)
}

// maintenanceOutcome returns an error if a maintenance ended without completing.
func maintenanceOutcome(m api.Maintenance) error {
	i := slices.IndexFunc(m.Hosts, func(h api.MaintainedHost) bool { return h.Step == api.StepFailed })
	switch {
	case m.State == api.PlanDone:
		return nil
	case m.State == api.PlanFailed && i >= 0:
		why := m.Hosts[i].Why
		return errs.New(errs.Failed, "maintenance %s has stopped: %s", m.Spec.Name, why.Text).WithNext("%s", why.Command)
	case m.State == api.PlanFailed && m.Stale != nil:
		for _, w := range slices.Backward(m.Stale.Workloads) {
			if w.Step == api.StaleFailed {
				return errs.New(errs.Failed, "maintenance %s has stopped at the restart of %s: %s", m.Spec.Name, w.Name, w.Why).
					WithNext("drover explain %s; then drover maintenance resume %s restarts the others", w.Name, m.Spec.Name)
			}
		}
	}
	return errs.New(errs.Failed, "maintenance %s was %s", m.Spec.Name, m.State)
}
