package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

var pageAbort = page{
	use:   "abort MOVE|OPERATION",
	short: "roll a move back, or cancel an operation",
	long: `Aborts a move. The target discards its copy and the service continues on the source. This is possible until the commit is recorded; after that, move the service back with drover migrate. A service name selects its current or most recent move.

The command waits for the rollback unless --detach is given. Aborting a move that is already rolled back changes nothing.

An ID of drover list operations cancels that operation, as ctrl-C does in its command.`,
	example: `drover abort web
drover abort web-667m5d3m --reason "wrong host"`,
	exits: exits{
		errs.NotFound: "there is no such move, or the service has never moved",
		errs.Conflict: "the move is already committed, or the operation is done",
	},
}

func (a *app) cmdAbort() *cobra.Command {
	var reason string
	var detach bool
	cmd := a.command(pageAbort, nil)
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) error {
		m, err := lastMigrationOf(ctx, c, name)
		if errs.KindOf(err) == errs.NotFound {
			if _, unknown := findOperation(ctx, c, name); unknown == nil {
				return a.abortOperation(ctx, c, name, detach)
			}
		}
		if err != nil {
			return err
		}
		if m.Phase == migration.RolledBack {
			a.Say("%s has been rolled back already", m.ID)
		} else if m, err = c.AbortMigration(ctx, m.ID, reason); err != nil {
			return err
		}
		if detach || m.Phase.Final() {
			return a.Show(render.Migration(m))
		}
		if err := a.watchToEnd(ctx, c, m); errs.KindOf(err) != errs.Aborted {
			return err
		}
		return nil // rolled back is what was asked for
	})
	cmd.Flags().StringVar(&reason, "reason", "asked for by the operator", "reason to record")
	cmd.Flags().BoolVar(&detach, "detach", false, "return once the verdict is recorded")
	return cmd
}

// lastMigrationOf works like migrationOf, but falls back to the workload's last migration if none is in progress.
func lastMigrationOf(ctx context.Context, c api.Coordinator, name string) (api.Migration, error) {
	m, notNow := migrationOf(ctx, c, name)
	if errs.KindOf(notNow) != errs.NotFound || notNow == nil {
		return m, notNow
	}
	all, err := c.Migrations(ctx, name)
	switch {
	case err != nil:
		return m, errors.Join(err, notNow)
	case len(all) > 0:
		return all[0], nil
	}
	if _, err := c.Workload(ctx, name); err == nil {
		return m, errs.New(errs.NotFound, "%s has never moved", name)
	}
	return m, notNow
}
