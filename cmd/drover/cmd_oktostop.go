package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var pageOKToStop = page{
	use:   "ok-to-stop [HOST...]",
	short: "check whether hosts can be powered off now",
	long: `Checks whether the hosts can be powered off together now. The check fails if one of them has a live service without --fallback stay or with automatic failover, takes part in a move or is silent. It also fails if only they store a service's newest restore point, if connections of a service in a network pass through them, or if the coordinators would lose their majority.

Services that drover does not manage are always named. They fail the check too, unless drover host keep has marked them or drover cluster unmanaged says "warn".

The command changes nothing, so the answer stays valid only for cordoned hosts. To see whether a drain would empty them, use drover drain --dry-run. It does not say that their disks can go: drover list local and drover rm host/NAME check that.`,
	example: `drover ok-to-stop alpha`,
	exits:   exits{errs.Refused: "the hosts cannot be powered off now", errs.NotFound: "there is no such host"},
}

func (a *app) cmdOKToStop() *cobra.Command {
	var sel selectorFlag
	cmd := a.command(pageOKToStop, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		hosts, err := sel.hostNames(ctx, c, args)
		if err != nil {
			return err
		}
		report, err := c.CheckStop(ctx, api.StopCheck{Hosts: hosts})
		if err != nil {
			return err
		}
		if err := a.Show(stopView(report)); err != nil || report.OK {
			return err
		}
		return errs.New(errs.Refused, "%s cannot be switched off now", strings.Join(report.Hosts, ", "))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error { return sel.orNames(cmd, args, "HOST") }
	addSelector(cmd, &sel, "hosts")
	return cmd
}

type stopView api.StopReport

func (v stopView) WriteText(w io.Writer) {
	render.Because(w, v.Reasons)
	render.LeftBehind(w, v.Unmanaged, v.Reasons)
	switch {
	case !v.OK:
		return
	case slices.ContainsFunc(v.Unmanaged, func(u api.Unmanaged) bool { return u.Reason().Code != "" }):
		fmt.Fprintf(w, "no managed service would end with %s\n", strings.Join(v.Hosts, ", "))
	default:
		fmt.Fprintf(w, "%s can be switched off\n", strings.Join(v.Hosts, ", "))
	}
	fmt.Fprintln(w, "keep the disks: this has not checked what exists only there, which drover rm host/NAME does")
	for _, name := range v.Staying {
		fmt.Fprintf(w, "%s goes down with its host, and starts when that has booted\n", name)
	}
	for _, host := range v.Uncordoned {
		fmt.Fprintf(w, "%s may get services at any moment: drover cordon %s\n", host, host)
	}
}
