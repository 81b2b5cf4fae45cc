package main

import (
	"cmp"
	"context"
	"errors"
	"syscall"

	"drover/client"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/protocol"
)

// operate submits an operation and follows it to its end. It prints the notes, and calls show, unless that is nil, with each
// other report. It returns the operation with its lasting reports, and its failure. ctrl-C cancels the operation.
func (a *app) operate(ctx context.Context, c *cluster, req api.OperationRequest, show func(api.Report) error) (api.Operation, error) {
	req.ID = api.NewOperationID()
	begun, err := c.Submit(ctx, req)
	isLocal := errs.KindOf(err) == errs.NotFound && hasPreviousLeader(ctx, c)
	if isLocal {
		here, stop := context.WithCancel(context.WithoutCancel(ctx))
		defer stop()
		c = &cluster{Client: &client.Client{Coordinator: operation.Here(here, c.Coordinator), Finder: c.Finder}}
		begun, err = c.Submit(ctx, req)
	}
	mayHaveBegun := err == nil || ctx.Err() != nil || client.Transient(err)
	if req.DryRun || !mayHaveBegun {
		return begun, err
	}

	f := &operationFollower{app: a, cluster: c, show: show, isLocal: isLocal}
	f.ID = cmp.Or(begun.ID, req.ID)
	lost := f.follow(ctx)
	if ctx.Err() != nil && f.Ended.IsZero() {
		lost = f.interrupt(ctx)
	}
	if ctx.Err() != nil && f.State == api.OperationDone {
		a.Say("it was done before it could be cancelled")
	}
	switch {
	case lost == nil && f.ReportsDropped && f.Failure == nil:
		return f.Operation, errs.New(errs.Failed, "operation %s was done long ago, and its results are no longer kept", f.ID).WithNext("drover list")
	case lost == nil:
		return f.Operation, f.Failure.Err()
	case errs.KindOf(lost) == errs.NotFound && err != nil: // it has not begun
		return f.Operation, err
	case errs.KindOf(lost) == errs.NotFound:
		return f.Operation, errs.New(errs.Unavailable, "the leader has changed, and cannot continue operations until the upgrade is complete").
			WithNext("repeat the command")
	case client.Transient(lost):
		return f.Operation, errs.New(errs.KindOf(lost), "%w", lost).WithNext("the next leader continues; drover watch %s", f.ID)
	}
	return f.Operation, lost
}

// hasPreviousLeader reports whether the leader is of the release before operations.
func hasPreviousLeader(ctx context.Context, c *cluster) bool {
	status, _ := c.Cluster(ctx) // without an answer, the first error stands
	for _, coordinator := range status.Coordinators {
		if coordinator.Name == status.Leader {
			return coordinator.Reads == protocol.Previous
		}
	}
	return false
}

// operationFollower is an operation that the user watches, as far as it has been seen.
type operationFollower struct {
	api.Operation
	app     *app
	cluster *cluster
	show    func(api.Report) error
	isLocal bool   // it runs in this process, and ends with that
	seen    uint64 // the number of the last report
}

// follow watches the operation until it has ended, or ctx is done.
func (f *operationFollower) follow(ctx context.Context) error {
	wasLost := false
	err := f.cluster.onLost(func() {
		wasLost = true
		f.app.Say("%s", lostNote)
	}).WatchOperation(ctx, f.ID, f.take)
	if err == nil && wasLost { // the command may have further calls to make
		return f.cluster.Reconnect(ctx)
	}
	return err
}

func (f *operationFollower) take(news api.Operation) error {
	reports := news.Reports
	news.Reports = f.Reports
	f.Operation = news
	for _, r := range reports {
		if r.Number <= f.seen {
			continue
		}
		f.seen = r.Number
		if !r.Passing {
			f.Reports = append(f.Reports, r)
		}
		if r.Note != "" {
			f.app.Say("%s", r.Note)
		} else if f.show != nil {
			if err := f.show(r); err != nil {
				return err
			}
		}
	}
	return nil
}

// interrupt cancels the operation after ctrl-C, and watches it end. After SIGTERM it goes on: that comes from a session or a
// machine that is shutting down, and not from a person who has changed their mind.
func (f *operationFollower) interrupt(ctx context.Context) error {
	if errors.Is(context.Cause(ctx), signalled{syscall.SIGTERM}) && !f.isLocal {
		return f.leave("goes on")
	}
	ctx, stop := interruptible(context.WithoutCancel(ctx))
	defer stop()
	f.app.Say("cancelling; ctrl-C again stops watching")
	err := client.Watch(ctx, f.cluster.Client, func(from api.Coordinator, done func(api.Operation) error) error {
		o, err := from.CancelOperation(ctx, f.ID)
		if err != nil {
			return err
		}
		return done(o)
	}, func(api.Operation) bool { return true }, func(api.Operation) error { return nil })
	switch {
	case err != nil && errs.KindOf(err) == errs.NotFound:
		return err
	case err != nil:
		return errs.New(errs.Failed, "operation %s may go on, for it could not be cancelled: %w", f.ID, err).WithNext("drover abort %s", f.ID)
	}
	if err := f.follow(ctx); ctx.Err() == nil {
		return err
	}
	return f.leave("is being cancelled")
}

func (f *operationFollower) leave(what string) error {
	if f.isLocal {
		return errs.New(errs.Failed, "interrupted: it is done in part").WithNext("repeat the command")
	}
	return errs.New(errs.Failed, "stopped watching: operation %s %s in the cluster", f.ID, what).WithNext("drover watch %s", f.ID)
}
