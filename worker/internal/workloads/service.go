package workloads

import (
	"context"
	"errors"
	"io/fs"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/supervisor"
)

// disarm stops the service manager from starting r's program. ends is true if the tree is about to be ended. The caller
// holds the workload's turn.
func (h *Host) disarm(ctx context.Context, r *records.Record, ends bool) error {
	if r.Service.Name == "" {
		return nil
	}
	was := r.Service
	r.Service.Disarmed, r.Service.Returns, r.Service.Ends = true, false, ends
	if err := h.store.Put(*r); err != nil {
		return err
	}
	err := r.Service.Disarm(ctx)
	if err != nil && (!was.Disarmed || was.Returns) { // it still counts as armed
		r.Service.MarkReturn()
		h.keep(h.entry(r.Spec.Name), *r)
	}
	return err
}

// bar also keeps people from starting a disarmed service, whose tree nobody would follow.
func (h *Host) bar(r records.Record) {
	if r.Service.IsUnit() { // its drop-in does that
		return
	}
	if err := drivers.For(r.Spec).Guard.BlockStarts(r); err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.log.Warn("a stopped service can still be started by hand", "workload", r.Spec.Name, "error", err)
	}
}

// stayDown stops the tree that a service's manager has started although r's was to be the last.
func (h *Host) stayDown(ctx context.Context, r records.Record) {
	if !r.Service.Ends || !r.Service.Disarmed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	if now, err := noticed(ctx, r); err == nil && (now.Up || now.Coming) {
		if err := r.Service.Stop(ctx); err != nil {
			h.log.Warn("a service that is to stay down has not stopped yet", "workload", r.Spec.Name, "error", err)
		}
	}
}

// checkService makes a record and its service agree again, because a worker may have died between changing the one and
// the other. It returns the record. The caller holds e's turn.
func (h *Host) checkService(ctx context.Context, e *entry) records.Record {
	r := h.record(e)
	s := r.Service
	if s.Name == "" || !r.Listed() {
		return r
	}
	switch do := r.Apply(h.boot, restart.ServiceInspected{HasPin: s.HasPin(), HasDropIn: s.HasDropIn()}); do {
	case restart.Save:
		h.keep(e, r)
	case restart.Disarm, restart.DisarmAndStop:
		ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
		defer cancel()
		err := s.Disarm(ctx)
		if err == nil && do == restart.DisarmAndStop {
			err = s.Stop(ctx)
		}
		if err != nil { // it counts as armed
			h.log.Error("a service could not be disarmed", "workload", e.name, "error", err)
			r.Service.MarkReturn()
			h.keep(e, r)
		}
	}
	return r
}

// giveBack rearms a service that is marked Returns, and waits for the next tree of a workload that has ended. It retries
// in the background until it succeeds.
func (h *Host) giveBack(e *entry) {
	if h.awaitNext(e); !h.record(e).Service.Returns {
		return
	}
	h.tasks.Add(1)
	go func() {
		defer h.tasks.Done()
		h.Filled(e.name) // the handover replaces the keeper, which watches the filler
		for said := ""; ; {
			err := h.giveBackOnce(h.ctx, e)
			if err == nil || h.ctx.Err() != nil {
				return
			}
			if text := err.Error(); text != said {
				said = text
				h.log.Error("cannot give a service back to its manager yet; retrying", "workload", e.name, "error", err, "next", errs.NextOf(err))
			}
			if !wait.Sleep(h.ctx, undoAgain) { // there is no event to wait for
				return
			}
		}
	}()
}

func (h *Host) giveBackOnce(ctx context.Context, e *entry) error {
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	return h.giveBackLocked(ctx, e)
}

// giveBackLocked is giveBackOnce with e's turn held. It restarts an exited service if the manager would have.
func (h *Host) giveBackLocked(ctx context.Context, e *entry) error {
	r := h.record(e)
	s := r.Service
	if !s.Returns {
		return nil
	}
	if r.Listed() && r.RestartState(h.boot).PinExpired() { // it may be recovered elsewhere, and may have no pin yet
		r.Service.Returns = false
		return h.store.Put(r)
	}
	if s.Boots && s.Disarmed && r.Listed() && (!r.Place.Foreign || s.Enables) { // it has come from another host
		if err := s.Enable(ctx); err != nil {
			return err
		}
	}
	if r.Alive() {
		if h.here.Keeper(e.name).Dumped() { // it may be paused, and a watchdog would kill it
			return errs.New(errs.Conflict, "something is left of the last checkpoint of workload %s", e.name)
		}
		owns, err := h.handToManager(ctx, e, &r)
		if err != nil {
			return err
		}
		if !owns {
			r.Service.Returns = false
			return h.store.Put(r)
		}
	}
	if s.Pinned = s.Pinned && r.Listed(); s.Pinned { // one that has just come has no pin yet
		if err := s.Pin(ctx); err != nil {
			return err
		}
	}
	if err := h.here.InstallUnit(ctx, r); err != nil {
		return err
	}
	state, err := s.Rearm(ctx)
	if err != nil {
		return err
	}
	if !s.Pinned {
		if err := s.Unpin(ctx); err != nil {
			return err
		}
	}
	r.Apply(h.boot, restart.Rearmed{Policy: restart.ManagerPolicy(state.Restart), Exit: state.Exit, StartRefused: state.Wanted})
	if r.Service = (records.Service{Service: s.Service, Pinned: s.Pinned, Boots: s.Boots}); r.State == records.Gone {
		r.Service = records.Service{}
	}
	return h.store.Put(r)
}

// disarmIdle disarms a service that must not run here, because a tree of its workload is about to be restored. It fails
// if the manager runs it, or has begun to start it. The caller holds e's turn, and undoes the disarming after an error.
func (h *Host) disarmIdle(ctx context.Context, r *records.Record) error {
	if r.Service.Name == "" {
		return nil
	}
	if err := h.disarm(ctx, r, false); err != nil {
		return err
	}
	return notRunning(ctx, *r)
}

// notRunning fails if the manager of r's service runs it or is starting it.
func notRunning(ctx context.Context, r records.Record) error {
	if r.Service.Name == "" {
		return nil
	}
	runs, err := r.Service.Runs(ctx)
	if err != nil || !runs {
		return err
	}
	stop := "systemctl stop " + r.Service.Name
	if r.HasEnded() {
		stop = "drover stop " + r.Spec.Name
	}
	return errs.New(errs.Conflict, "%s runs on this host, or is being started: a restored copy of workload %s would be a second one", r.Service, r.Spec.Name).
		WithNext("stop it with `%s`, and repeat the command", stop)
}

// claimUnit disarms the unit of a tree that an earlier release has restored without it. The caller holds e's turn.
func (h *Host) claimUnit(ctx context.Context, e *entry) error {
	r := h.record(e)
	if r.Service.Name != "" || r.State != workload.Running && r.State != workload.Stopped {
		return nil
	}
	as := r
	if err := drivers.For(r.Spec).Target.ExpectService(ctx, h.here, &as, workerapi.Inventory{}); err != nil {
		return err
	}
	r.Service.Service = as.Service.Service
	return h.disarm(ctx, &r, false)
}

// serviceOf finds the service of a tree that an earlier release has adopted.
func (h *Host) serviceOf(ctx context.Context, r *records.Record) {
	if !r.Spec.Traits().Restarts || !r.Alive() || r.Boot != h.boot {
		return
	}
	watch, err := supervisor.Of(ctx, r.Pid)
	if err != nil {
		h.log.Warn("cannot determine an adopted tree's service manager", "workload", r.Spec.Name, "error", err)
	}
	r.Service.Service = watch.Service
}

// Disarm implements tree.SourceTree.
func (l *sourceTree) Disarm(ctx context.Context) error {
	done, err := l.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := l.h.record(l.e)
	if r.Migration != l.id || r.Role != migration.Source {
		return errs.New(errs.Conflict, "migration %s has no tree of workload %s any more", l.id, l.e.name)
	}
	if err := l.h.disarm(ctx, &r, false); err != nil {
		return err
	}
	return l.driver.Guard.BlockStarts(r)
}

// Reclaimed implements tree.Host.
func (h *Host) Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	e := h.moved(id)
	if e == nil {
		return nil
	}
	return e.with(ctx, func() error {
		r := h.record(e)
		if r.Migration != id || r.Role != migration.Source || r.Epoch >= epoch {
			return nil
		}
		r.Epoch = epoch
		return h.store.Put(r)
	})
}

// Resign implements tree.Host.
func (h *Host) Resign(ctx context.Context, id migration.ID) error {
	e := h.moved(id)
	if e == nil {
		return nil
	}
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := h.record(e)
	if r.Migration == id && r.Apply(h.boot, restart.RolledBack{}) == restart.Save {
		err = h.store.Put(r)
		h.giveBack(e)
	}
	return err
}
