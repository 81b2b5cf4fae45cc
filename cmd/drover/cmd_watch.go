package main

import (
	"cmp"
	"context"
	"slices"

	"github.com/spf13/cobra"

	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

var pageWatch = page{
	use:   "watch NAME|KIND/NAME",
	short: "follow a move, plan, maintenance or operation to its end",
	long: `Follows a move, a plan such as a drain, or a maintenance until it ends or fails, with the same output and exit code as the command that started it. The name of a service or a set selects its current move. It also follows an operation of drover list operations, and prints its results. ctrl-C stops only the watching.

A name is tried in that order. To choose, write move/ID, plan/NAME, maintenance/NAME or operation/ID.`,
	example: `drover watch web
drover watch drain-alpha
drover watch plan/friday
drover watch maint-1`,
	exits: exits{
		errs.Failed:   "a service in the plan did not move, the maintenance failed or was cancelled, or watching was interrupted",
		errs.NotFound: "nothing in progress has that name",
		errs.Aborted:  "the move was rolled back",
	},
}

// watchable lists the kinds of object that drover watch takes.
var watchable = []string{"move", "plan", "maintenance", "service", "set", "operation"}

func (a *app) cmdWatch() *cobra.Command {
	cmd := a.command(pageWatch, a.askOne(func(ctx context.Context, c *cluster, text string) error {
		kind, name, err := splitKind(text, watchable...)
		if err == nil && kind == "" {
			switch m, failed := migrationOf(ctx, c, name); {
			case failed == nil:
				return a.watchToEnd(ctx, c, m)
			case errs.KindOf(failed) != errs.NotFound:
				return failed
			}
			kind, err = watchedKind(ctx, c, name)
		}
		switch {
		case err != nil:
			return err
		case kind == "plan":
			return a.followPlan(ctx, c, name)
		case kind == "maintenance":
			return a.followMaintenance(ctx, c, name, false)
		case kind == "operation":
			o, err := a.watchOperation(ctx, c, name)
			return cmp.Or(err, o.Failure.Err())
		case kind == "set":
			if name, err = movingMember(ctx, c, name); err != nil {
				return err
			}
		}
		m, err := migrationOf(ctx, c, name)
		if err != nil {
			return err
		}
		return a.watchToEnd(ctx, c, m)
	}))
	cmd.ValidArgsFunction = a.completeKinds("MOVE|PLAN|MAINTENANCE", watchable)
	return cmd
}

// watchedKind returns the kind of the object that drover watch follows for a bare name that selects no move.
func watchedKind(ctx context.Context, c *cluster, name string) (string, error) {
	for _, kind := range watchable[1:] {
		if _, err := find(ctx, c, kind+"/"+name); err == nil || errs.KindOf(err) != errs.NotFound {
			return kind, err
		}
	}
	return "", errs.New(errs.NotFound, "no move, plan, maintenance or operation is called %q", name).
		WithNext("drover list moves, drover list plans, drover list maintenances or drover list operations")
}

// movingMember returns the name of a member of a set: one that is moving, if any is.
func movingMember(ctx context.Context, c *cluster, set string) (string, error) {
	found, err := operation.Find(ctx, c, "set/"+set)
	if err != nil {
		return "", err
	}
	members := found.Members
	return members[max(0, slices.IndexFunc(members, func(w api.Workload) bool { return w.Migration != "" }))].Name, nil
}

func (a *app) watchToEnd(ctx context.Context, c *cluster, m api.Migration) error {
	f := &following{app: a, cluster: c, last: m}
	return f.run(ctx)
}

// migrationOf returns the migration with that ID, or the current migration of the workload with that name.
func migrationOf(ctx context.Context, c api.Coordinator, name string) (api.Migration, error) {
	id := migration.ID(name)
	if err := id.Valid(); err != nil {
		return api.Migration{}, err
	}
	m, err := c.Migration(ctx, id)
	if errs.KindOf(err) != errs.NotFound || err == nil {
		return m, err
	}
	w, noWorkload := c.Workload(ctx, name)
	switch {
	case noWorkload != nil && errs.KindOf(noWorkload) != errs.NotFound && errs.KindOf(noWorkload) != errs.Invalid:
		return m, noWorkload
	case noWorkload != nil:
		return m, errs.New(errs.NotFound, "no move is called %q", name).WithNext("drover list moves shows them")
	case w.Migration == "":
		return m, errs.New(errs.NotFound, "%s is not moving", name).WithNext("drover list moves %s shows those that have ended", name)
	}
	return c.Migration(ctx, w.Migration)
}
