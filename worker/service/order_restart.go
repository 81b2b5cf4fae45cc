package service

import (
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
)

// StartAgain starts a workload whose tree has ended, at a new epoch. A start that fails is no error: the status has the
// epoch, and the cause.
func (h *Host) StartAgain(ctx context.Context, name string, epoch migration.Epoch) (workload.Status, error) {
	svc, err := h.listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	began := time.Now()
	if err := svc.withLock(ctx, func() error { return svc.startAgainLocked(ctx, epoch) }); err != nil {
		return workload.Status{}, err
	}
	svc.supervise()
	return svc.awaitSteady(ctx, nil, began), nil
}

func (svc *Service) startAgainLocked(ctx context.Context, epoch migration.Epoch) error {
	r := svc.Record()
	if err := mayStartAgain(r, epoch); err != nil || r.Epoch == epoch {
		return err
	}
	if err := resources.OutdatedOn(svc.host.here).Reinstate(&r); err != nil {
		return err
	}
	r.Epoch = epoch
	if r.Alive() {
		return svc.host.here.Store.Put(r)
	}
	if r.Uncleared && r.Boot == svc.host.boot {
		if err := svc.freeResources(ctx, r); err != nil {
			return err
		}
	}
	r.Migration = ""
	r.Role = ""
	r.Uncleared = false
	if r.Apply(svc.host.boot, restart.StartOrdered{}) == restart.StartCommand {
		svc.startCommandLocked(ctx, r)
		return nil
	}
	return svc.host.here.Store.Put(r)
}

func mayStartAgain(r records.Record, epoch migration.Epoch) error {
	name := r.Spec.Name
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	switch {
	case r.State == workload.Fenced:
		return errs.New(errs.Conflict, "service %s has a fenced copy on this host", name).WithNext("drover continue %s lets that go on", name)
	case !r.Listed():
		return errs.New(errs.NotFound, "service %s is not on this host", name)
	case !r.Alive() && r.Service.Name == "" && !r.Spec.Traits().Sandboxed:
		return errs.New(errs.Refused, "service %s was adopted, and no service manager of this host knows how to start it", name).
			WithNext("start its program by hand; then drover release %s, and adopt it again", name)
	}
	return r.MayChange("start")
}

// Restart ends a running tree as Stop does, and waits for the next one. An order that meets an equal one under way has its
// result: it comes from a new leader, and a second signal would overtake the order in which systemd stops units.
func (h *Host) Restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error) {
	for {
		flight := h.restarts.DoChan(name+" "+grace.String(), func() (any, error) { return h.restart(ctx, name, grace) })
		select {
		case <-ctx.Done():
			return workload.Status{}, ctx.Err()
		case result := <-flight:
			if !errors.Is(result.Err, context.Canceled) || !result.Shared { // else the other order was withdrawn before it began
				return result.Val.(workload.Status), result.Err
			}
		}
	}
}

func (h *Host) restart(ctx context.Context, name string, grace time.Duration) (workload.Status, error) {
	svc, err := h.listed(name)
	if err != nil {
		return workload.Status{}, err
	}
	was := svc.Record()
	bound, err := was.Service.BoundUnits(ctx)
	if err != nil {
		return workload.Status{}, err
	}
	began := time.Now()
	if err := svc.endForRestart(ctx, nil, grace); err != nil {
		return workload.Status{}, err
	}
	ctx = context.WithoutCancel(ctx)
	st := svc.awaitSteady(ctx, &was, began)
	if st.State == workload.Running {
		for _, unit := range bound { // systemd has stopped them with the service
			err = errors.Join(err, supervisor.Systemd(unit).Start(ctx))
		}
	}
	return st, err
}

// runsWithoutManager explains why an adopted tree that no manager runs cannot be restarted. The unit of a tree
// that has arrived without it stays disarmed until the next start.
func runsWithoutManager(r records.Record) error {
	name := r.Spec.Name
	if r.Service.Name == "" {
		return errs.New(errs.Refused, "no manager on this host runs service %s, or knows how to start it", name).
			WithNext("drover show %s says how it was adopted", name)
	}
	return errs.New(errs.Refused, "service %s does not run under %s now, so that cannot restart it", name, r.Service.Service).
		WithNext("drover stop %s && drover start %s", name, name)
}

// endForRestart ends a tree, and leaves it to the follower to start it again, with the spec next unless that is nil.
func (svc *Service) endForRestart(ctx context.Context, next *workload.Spec, grace time.Duration) error {
	return svc.endTree(ctx, 0, grace, func(r *records.Record) error {
		r.Again = true
		r.NextSpec = next
		if err := mayRestart(*r); err != nil {
			return err
		}
		if !r.Spec.Traits().Sandboxed {
			if r.Service.Name == "" || r.Service.Disarmed && !r.Service.Returns {
				return runsWithoutManager(*r)
			}
			return r.Service.MayStartAgain(ctx)
		}
		following := r.Next(svc.host.boot)
		if err := svc.host.driver(r.Spec).Lifecycle.CheckAgain(ctx, svc.host.here, &following); err != nil {
			return err
		}
		return svc.applySpec(ctx, r, following.Spec) // a limit that this host cannot set is refused now
	})
}

func mayRestart(r records.Record) error {
	if err := r.MayChange("restart"); err != nil || r.State == workload.Running {
		return err
	}
	return errs.New(errs.Conflict, "cannot restart service %s: it is %s", r.Spec.Name, r.State).WithNext("drover show %s", r.Spec.Name)
}

// finishRestart ends the tree of the record was, whose restart an earlier worker has begun.
func (svc *Service) finishRestart(ctx context.Context, was records.Record) {
	_ = svc.endTree(ctx, 0, 0, sameTree(was)) // it may have ended meanwhile
}
