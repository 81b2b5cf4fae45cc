package service

import (
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/keeper"
	"drover/worker/records"
	"drover/worker/resources"
)

// follow starts a background task that waits for the end of the service's present tree and records it. Call it once for each
// tree.
func (svc *Service) follow() {
	ended := svc.newTree()
	r := svc.Record()
	pid := r.Pid
	birth := r.Birth
	moves := r.Migration != ""
	if !moves { // in a migration, the session watches the filler
		svc.host.inBackground(func() { svc.watchFilling() })
	}
	svc.host.inBackground(func() {
		state, err := svc.awaitEnd(svc.host.ctx, pid, birth)
		if err != nil {
			return // Close was called
		}
		svc.recordExit(pid, birth, state, ended)
	})
}

// recordExit records a tree's exit and removes its host resources, except the output. It ignores a migration's source
// tree, which is expected to die.
func (svc *Service) recordExit(pid int, birth uint64, s keeper.State, ended chan struct{}) {
	defer close(ended)
	unlock, err := svc.acquireLock(svc.host.ctx)
	if err != nil {
		return
	}
	r := svc.Record()
	if r.Pid != pid || r.Birth != birth || !r.Alive() || (r.Migration != "" && r.Role == migration.Source) {
		unlock()
		return
	}
	svc.noteEnd(svc.host.ctx, &r, s, false)
	if _, err := svc.host.here.Keeper(svc.Name).Filling(); err != nil && errs.KindOf(err) == errs.Failed {
		svc.unfilled.Store(&err)
	}
	r.Uncleared = true
	svc.keepLocked(r)
	svc.filling.Store(false)
	svc.keepDown(svc.host.ctx, r)
	svc.cleanUpLocked(svc.host.ctx, r)
	st := svc.Status()
	unlock()
	svc.supervise()
	svc.host.log.Info("workload ended", "workload", svc.Name, "cause", r.End.Cause, "code", r.ExitCode, "signal", r.Signal, "known", r.ExitKnown)
	if svc.host.cfg.OnExit != nil {
		svc.host.cfg.OnExit(st)
	}
}

// replaceTreeLocked replaces the record old, which has no living tree, with r, and follows the new tree. begin creates
// that tree with its cgroup and mounts. On failure everything is undone, and old is the record again, even if it cannot be
// saved yet.
func (svc *Service) replaceTreeLocked(
	ctx context.Context, old, r records.Record, begin func(context.Context, *records.Record, *resources.Undo) error,
) error {
	var u resources.Undo
	defer u.Run(ctx, svc.host.log)
	u.Add(func(context.Context) error { svc.keepLocked(old); return nil })
	svc.host.here.RemoveStubs(old.Spec, old.Place) // of a tree that went down with its host
	r.Place.Volumes = old.Place.Volumes            // their files are those that the last tree left
	if err := svc.host.here.Store.Put(r); err != nil {
		return err
	}
	if err := begin(ctx, &r, &u); err != nil {
		return err
	}
	r.Started = time.Now().UTC()
	r.Began = time.Time{}
	if err := svc.host.here.Store.Put(r); err != nil {
		return err
	}
	u.Keep()
	if r.Alive() { // else its service manager is yet to start it
		svc.follow()
	}
	return nil
}

// putBackLocked restores the record old after an incoming tree has failed, even if it cannot be saved yet. s is its
// service, which is rearmed if it was armed.
func (svc *Service) putBackLocked(old records.Record, s records.Service) {
	if s.New {
		old.Service = s
		old.Service.Departs()
	}
	svc.keepLocked(old)
	svc.supervise()
}

// takeAddress gives this host the address of a service that is about to start here, unless another machine has it.
func (h *Host) takeAddress(ctx context.Context, s workload.Spec) error {
	a := h.here.Address(s)
	for _, other := range h.here.Store.Others(s.Name) {
		if other.Alive() && h.here.Address(other.Spec).Addr() == a.Addr() {
			return workload.AddressTaken(s, "service "+other.Spec.Name)
		}
	}
	if who, err := a.Holder(ctx); err == nil && who != "" && who != workload.ThisHost {
		return workload.AddressTaken(s, who)
	}
	if err := a.Attach(ctx, false); err != nil {
		return err
	}
	return a.Publish(ctx)
}

// supervise puts a workload back under normal supervision; call it after any change of its record. In the background it
// rearms a service that is marked records.Service.Returns, retrying until that succeeds, and waits for the next tree of
// a workload that has ended.
func (svc *Service) supervise() {
	svc.awaitNext()
	if !svc.Record().Service.Returns {
		return
	}
	ctx := svc.host.ctx
	svc.host.inBackground(func() {
		svc.host.Filled(svc.Name) // rearming may replace the keeper, which watches the filler
		for said := ""; ; {
			err := svc.withLock(ctx, func() error {
				if svc.Record().Stopping == records.Relinquished { // its disarming has failed, and the coordinators repeat the order
					return nil
				}
				return svc.rearmLocked(ctx)
			})
			if err == nil || ctx.Err() != nil {
				return
			}
			if errors.Is(err, errStopping) {
				wait.Sleep(ctx, pollEvery)
				continue
			}
			if text := err.Error(); text != said {
				said = text
				svc.host.log.Error("cannot give a service back to its manager yet; retrying", "workload", svc.Name, "error", err, "next", errs.NextOf(err))
			}
			if !wait.Sleep(ctx, retryEvery) { // there is no event to wait for
				return
			}
		}
	})
}
