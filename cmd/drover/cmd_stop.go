package main

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageStop = page{
	use:   "stop SERVICE",
	short: "terminate a service",
	long: `A unit is stopped by systemd, with its own commands. A container gets its own stop signal, and any other service SIGTERM. --signal sends that signal to the service's command instead.

A program has 90 s to end, or its own stop timeout if that is longer. If it does not, perhaps because it cannot save its data, the command fails and leaves it running. Only --grace and --signal KILL kill it, or a paused service.

The service stays listed as exited, with its files, output and settings. Neither its restart policy nor systemd, docker or podman starts it again; drover start does. set/NAME, or a compose project's name, stops all members, each before those that it needs.

A command that runs as process 1, as with --no-init, receives a signal only if it has a handler for it. Without a handler for its stop signal it has nothing to save, and is killed.

To pause a service instead, use drover checkpoint --final-state stopped.`,
	example: `drover stop web
drover stop cache --signal INT --grace 1m`,
	exits: exits{
		errs.NotFound: "there is no such service",
		errs.Conflict: "the service is moving or paused",
		errs.Refused:  "other members of its set need the address that it has from a host",
		errs.Failed:   "the service has not ended, and runs on",
	},
}

func (a *app) cmdStop() *cobra.Command {
	var name string
	var grace time.Duration
	var signal int
	cmd := a.command(pageStop, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) (err error) {
		if cmd.Flags().Changed("signal") {
			if signal, err = parseSignal(name); err != nil {
				return badUse(cmd, "--signal: %s", err)
			}
		}
		return checkGrace(cmd, &grace)
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		return a.operateOn(ctx, c, api.OperationRequest{Verb: api.VerbStop, Target: name, Signal: signal, Grace: grace}, nil)
	})
	cmd.Flags().StringVar(&name, "signal", "", "signal to send instead of the service's own way to stop, by name or number")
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
