package workloads

import (
	"context"

	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/wait"
	"drover/internal/workload"
	"drover/worker/internal/driver/supervisor"
	"drover/worker/internal/tree/records"
)

// disarm stops the service manager from starting r's program. ends is true if the tree is about to be ended. The caller
// holds the workload's turn.
func (h *Host) disarm(ctx context.Context, r *records.Record, ends bool) error {
	if r.Service.Name == "" {
		return nil
	}
	r.Service.Disarmed, r.Service.Returns, r.Service.Ends = true, false, ends
	if err := h.store.Put(*r); err != nil {
		return err
	}
	return r.Service.Disarm(ctx)
}

// giveBack rearms a service that is marked Returns. It retries in the background until it succeeds.
func (h *Host) giveBack(e *entry) {
	if !h.record(e).Service.Returns {
		return
	}
	h.tasks.Add(1)
	go func() {
		defer h.tasks.Done()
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
	if s.Pinned && r.Alive() { // one that has just come has no pin yet, and its restore points are on other hosts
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
	if s.Pinned = s.Pinned && r.Alive(); !s.Pinned {
		if err := s.Unpin(ctx); err != nil {
			return err
		}
	}
	if s.Disarmed && startsAgain(r, state) {
		if err := s.Start(ctx); err != nil {
			return err
		}
		h.log.Info("a service was started again", "workload", e.name, "service", s.Name)
	}
	if r.Service = (records.Service{Service: s.Service, Pinned: s.Pinned}); r.State == records.Gone {
		r.Service = records.Service{}
	}
	return h.store.Put(r)
}

// forgetService rearms the service of a workload that moved away and was then removed. It returns false if there is
// none.
func (h *Host) forgetService(ctx context.Context, name string) (back bool, err error) {
	if !h.store.Get(name).Service.Disarmed {
		return false, nil
	}
	e := h.entry(name)
	done, err := e.take(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	r := h.record(e)
	if r.State != records.Gone || !r.Service.Disarmed {
		return false, nil
	}
	r.Service.MarkReturn()
	if err := h.store.Put(r); err != nil {
		return false, err
	}
	return true, h.giveBackLocked(ctx, e)
}

// startsAgain reports whether the manager of r's service would have started it by now, had it not been disarmed.
func startsAgain(r records.Record, s supervisor.State) bool {
	switch {
	case r.State == workload.Lost:
		return s.Wanted
	case r.State == workload.Exited && r.ExitKnown:
		return s.Restarts(supervisor.Exit{Known: true, Code: r.ExitCode, Signal: r.Signal})
	case r.State == workload.Exited:
		return s.Restarts(s.Exit)
	}
	return false
}

// mayRestore refuses a restore if the service manager runs the program again, and otherwise disarms the manager.
func (h *Host) mayRestore(ctx context.Context, e *entry, r *records.Record) error {
	if r.Service.Name == "" {
		return nil
	}
	runs, err := r.Service.Runs(ctx)
	if err != nil {
		return err
	}
	if runs {
		return errs.New(errs.Conflict, "%s runs on this host: a restored copy of workload %s would be a second one", r.Service, e.name).
			WithNext("stop it with `systemctl stop %s`", r.Service.Name)
	}
	return h.disarm(ctx, r, false)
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
	return l.driver.Bar(r)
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
	if r.Migration != id || r.Role != migration.Source || r.Boot == h.boot || r.Service.Pinned {
		return nil
	}
	if r.Service.MarkReturn(); r.Service.Returns {
		err = h.store.Put(r)
		h.giveBack(e)
	}
	return err
}
