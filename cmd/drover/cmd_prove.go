package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
)

var pageProve = page{
	use:   "prove MOVE",
	short: "print the evidence that a move kept exactly one copy",
	long: `Prints the log entries of a move. Each has its index, term, owner and proposer, and both hosts' last reports with boot IDs, digests and clocks. A summary lists the coordinators that store the verdict, what the evidence shows and what is unknown. A service name selects its current or most recent move.

The read is linearizable. Times are in UTC and name their clock. Events are ordered by the log; clocks of different hosts are never compared.

Evidence is available for running moves and for the last 1000 finished ones.`,
	more: `Each entry also has its epoch, a number that rises whenever the service changes its owner.`,
	example: `drover prove web
drover prove web-667m5d3m --json | jq '.holds[], .unknown[]'`,
	exits: exits{
		errs.Failed:   "evidence is missing or contradictory; see the end of the output",
		errs.NotFound: "the move is unknown or has expired, or the service has never moved",
		errs.Conflict: "the move is still running, so the evidence is partial",
	},
}

func (a *app) cmdProve() *cobra.Command {
	return a.command(pageProve, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		m, err := lastMigrationOf(ctx, c, name)
		if err != nil {
			return err
		}
		e, err := c.Evidence(ctx, m.ID)
		if err != nil {
			return err
		}
		if err := a.Show(render.Evidence(e)); err != nil {
			return err
		}
		switch {
		case len(e.Wrong) > 0:
			return errs.New(errs.Failed, "the evidence on %s contradicts itself: %s", e.Migration, e.Wrong[0]).
				WithNext("save it with --json and report it as a bug")
		case !e.Over:
			return errs.New(errs.Conflict, "%s is not over: it is %s", e.Migration, e.Phase).WithNext("drover watch %s", e.Migration)
		case !e.Complete():
			return errs.New(errs.Failed, "the evidence on %s is not complete: %s", e.Migration, e.Unknown[0])
		}
		return nil
	}))
}
