package main

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
)

var pageStop = page{
	use:   "stop SERVICE",
	short: "terminate a service",
	long: `A unit is stopped by systemd, with its own commands and timeout. A container gets its own stop signal and timeout. Any other service gets SIGTERM, and SIGKILL after 10 s.

With --signal or --grace, a unit's or container's settings do not apply, and ExecStop= does not run: the service's command gets --signal, and every process that remains after --grace gets SIGKILL.

The service stays listed as exited, with its files, output and settings. Neither its restart policy nor systemd, docker or podman starts it again; drover start does. set/NAME, or a compose project's name, stops all members.

A command that runs as process 1, as with --no-init, receives the signal only if it has a handler for it.

To pause a service instead, use drover checkpoint --final-state stopped.`,
	example: `drover stop web
drover stop cache --signal INT --grace 1m`,
	exits: exits{
		errs.NotFound: "there is no such service",
		errs.Conflict: "the service is moving",
	},
}

func (a *app) cmdStop() *cobra.Command {
	var name string
	var grace time.Duration
	var signal int
	cmd := a.command(pageStop, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if !cmd.Flags().Changed("signal") && !cmd.Flags().Changed("grace") {
			grace = 0 // with signal 0, this selects the service's own settings
			return nil
		}
		if signal, err = parseSignal(name); err != nil {
			return badUse(cmd, "--signal: %s", err)
		}
		return checkGrace(cmd, grace)
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		if set, err := c.setToChange(ctx, name); err != nil {
			return err
		} else if len(set.Members) > 0 {
			if err := a.stopSet(ctx, c, set, signal, grace); err != nil {
				return err
			}
			return a.showSet(ctx, c, set.Name)
		}
		if w, err := c.Workload(ctx, name); errs.KindOf(err) == errs.NotFound {
			return err
		} else if w.Migration == "" { // otherwise the coordinator refuses
			a.Say("stopping %s", name)
		}
		w, err := c.Stop(ctx, name, signal, grace)
		if err != nil {
			return err
		}
		return a.Show(render.Workload(w))
	})
	cmd.Flags().StringVar(&name, "signal", "TERM", "signal to send first, by name or number")
	addGrace(cmd, &grace)
	return cmd
}

func parseSignal(s string) (int, error) {
	if n, err := strconv.Atoi(s); err == nil && n > 0 && n < 65 {
		return n, nil
	}
	name := strings.ToUpper(s)
	if !strings.HasPrefix(name, "SIG") {
		name = "SIG" + name
	}
	if n := unix.SignalNum(name); n != 0 {
		return int(n), nil
	}
	return 0, errs.New(errs.Invalid, "%q is no signal", s)
}
