package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/internal/errs"
)

var (
	pageHealth = page{
		use:   "health",
		short: "list what is wrong now",
		long: `Lists the cluster's problems by reason code, the worst first, each with its next command. An error means that
a service is down or may be, or that the cluster cannot decide. Any other problem is a warning. What somebody has
chosen, such as a cordon, is no problem. A fault that the members of a set share is listed once. It also answers while no coordinator leads.`,
		example: `drover health
drover health --all`,
		exits: exits{errs.Failed: "there is a warning or an error that is not muted"},
	}
	pageMute = page{
		use:   "mute CODE DURATION",
		short: "keep known problems out of the cluster's health for a time",
		long: `Mutes the problems that have this code now, for everybody, for at most 720h. drover health still lists them,
but they count neither for its status nor for alerts.

The mute ends early when things get worse: something else gets the same problem, or a warning becomes an error. A
problem that has been gone for five minutes is a new one when it returns.`,
		example: `drover mute host-silent 1h`,
		exits:   exits{errs.NotFound: "no problem has that code now"},
	}
	pageUnmute = page{
		use:     "unmute CODE",
		short:   "end a mute",
		long:    `Ends what drover mute began. The problems with this code count for the cluster's health again.`,
		example: `drover unmute host-silent`,
	}
)

func (a *app) cmdHealth() *cobra.Command {
	var v healthView
	asked := a.ask(func(ctx context.Context, c *cluster, _ []string) (err error) {
		v.Health, err = c.Health(ctx)
		return err
	})
	cmd := a.command(pageHealth, func(cmd *cobra.Command, args []string) error {
		var alone *client.NoLeaderError
		if err := asked(cmd, args); errors.As(err, &alone) {
			v.Health = health.Leaderless(alone.Status, time.Now()).Health
		} else if err != nil {
			return err
		}
		if err := a.Show(v); err != nil || v.Status == api.HealthOK {
			return err
		}
		return errs.New(errs.Failed, "the cluster is not healthy")
	})
	cmd.Flags().BoolVar(&v.all, "all", false, "list every problem, not only the first five of each code")
	return cmd
}

func (a *app) cmdMute() *cobra.Command {
	var req api.MuteRequest
	cmd := a.command(pageMute, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		return a.mute(ctx, c, req)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		d, err := configs.ParseDuration(args[1])
		if err != nil || d == 0 {
			return badUse(cmd, "%q is not a duration such as 30m or 2d", args[1])
		}
		req = api.MuteRequest{Code: args[0], For: d}
		return req.Check()
	}
	return cmd
}

func (a *app) cmdUnmute() *cobra.Command {
	return a.command(pageUnmute, a.askOne(func(ctx context.Context, c *cluster, code string) error {
		return a.mute(ctx, c, api.MuteRequest{Code: code})
	}))
}

func (a *app) mute(ctx context.Context, c *cluster, req api.MuteRequest) error {
	h, err := c.Mute(ctx, req)
	if err != nil {
		return err
	}
	return a.Show(healthView{Health: h})
}

type healthView struct {
	api.Health
	all bool
}

func (v healthView) WriteText(w io.Writer) {
	const most = 5
	fmt.Fprintln(w, render.HealthLine(v.Health))
	if v.Offsite != nil {
		fmt.Fprintln(w, render.OffsiteLine(*v.Offsite))
	}
	if a := v.SetAside; a != nil && len(a.Hosts) > 0 {
		fmt.Fprintf(w, "set aside: %s on %s; drover show host/%s lists it\n", render.BytesOf(a.Bytes), strings.Join(a.Hosts, ", "), a.Hosts[0])
	}
	for _, c := range v.Checks {
		fmt.Fprintf(w, "\n%s: %s", c.Severity, c.Code)
		if c.Muted != nil {
			fmt.Fprintf(w, ", muted by %s until %s", c.Muted.By, render.DayAndZone(c.Muted.Until))
		}
		fmt.Fprintln(w)
		for i, p := range c.Faults() {
			if i == most && !v.all {
				fmt.Fprintf(w, "  and %d more: drover health --all\n", c.FaultCount()-most)
				break
			}
			about := p.About()
			fmt.Fprintf(w, "  %s/%s\n", render.KindWord(about.Kind), about.Name)
			render.IndentedReason(w, "    ", p.Reason)
		}
	}
}
