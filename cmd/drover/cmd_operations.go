package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

var pageOperations = page{
	use:   "operations",
	short: "list adoptions, restarts, recoveries and other operations",
	long: `Lists the operations, newest first: what drover adopt, prepare, start, stop, restart, protect, unprotect, drill, recover and release have asked the leader to do. An operation goes on if its command is lost, and the next leader continues it.

drover show ID has its results, drover watch ID follows it, and drover abort ID cancels it. The cluster keeps the last 500, and their results for at least an hour.`,
	example: `drover list operations`,
}

func (a *app) cmdOperations() *cobra.Command {
	return a.command(pageOperations, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Operations(ctx)
		if err != nil {
			return err
		}
		return a.Show(render.Operations(all))
	}))
}

// findOperation returns an operation, with its reports if the user may read them.
func findOperation(ctx context.Context, c api.Coordinator, id string) (render.View, error) {
	if err := workload.ValidName("operation", id); err != nil {
		return nil, err
	}
	o, err := c.Operation(ctx, id)
	if err != nil && errs.KindOf(err) == errs.Forbidden {
		var all []api.Operation
		all, err = c.Operations(ctx)
		if err == nil {
			o, err = byName("operation", id, all, func(o api.Operation) string { return o.ID })
		}
	}
	return render.Operation(o), err
}

// watchOperation follows an operation that this command has not submitted, and returns it as it has ended.
func (a *app) watchOperation(ctx context.Context, c *cluster, id string) (api.Operation, error) {
	f := &operationFollower{app: a, cluster: c, show: func(r api.Report) error {
		if r.Passing && r.Text() != "" {
			a.Say("%s", render.OneLine(r.Text()))
		}
		return nil
	}}
	f.ID = id
	if err := f.follow(ctx); ctx.Err() != nil {
		return f.Operation, f.leave("goes on")
	} else if err != nil {
		return f.Operation, err
	}
	return f.Operation, a.Show(render.Operation(f.Operation))
}

// abortOperation cancels an operation, and unless detach is set waits for its end.
func (a *app) abortOperation(ctx context.Context, c *cluster, id string, detach bool) error {
	o, err := c.CancelOperation(ctx, id)
	switch {
	case err != nil:
		return err
	case detach:
		return a.Show(render.Operation(o))
	}
	o, err = a.watchOperation(ctx, c, id)
	if err == nil && o.State == api.OperationDone {
		return errs.New(errs.Conflict, "operation %s was done before it could be cancelled", id)
	}
	return err
}
