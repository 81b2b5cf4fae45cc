package workloads

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/worker/supervisor"
)

// service tracks an adopted workload's relation to this host's service manager. The manager supervises its own tree as
// usual. Before drover pauses or ends that tree, it disarms the manager. The manager stays disarmed while the workload
// is elsewhere or runs here as a restored tree, because starting the service would create a second copy.
type service struct {
	supervisor.Service

	Disarmed bool `json:"disarmed,omitempty"` // set just before disarming
	Returns  bool `json:"returns,omitempty"`  // to be given back to its manager as soon as possible
	Ends     bool `json:"ends,omitempty"`     // the tree's exit is intended and does not rearm the service
	// Arrives is set while the tree is migrating here. At the end, the manager takes the tree over or the earlier state
	// is restored.
	Arrives bool `json:"arrives,omitempty"`
	New     bool `json:"new,omitempty"` // it was not disarmed before the tree came
	// Pinned says that no boot starts it, because the workload has restore points.
	Pinned bool `json:"pinned,omitempty"`
}

// disarm stops the service manager from starting r's program. ends is true if the tree is about to be ended. The caller
// holds e's turn.
func (h *Host) disarm(ctx context.Context, e *entry, r *record, ends bool) error {
	if r.Service.Name == "" {
		return nil
	}
	r.Service.Disarmed, r.Service.Returns, r.Service.Ends = true, false, ends
	if err := h.put(e, *r); err != nil {
		return err
	}
	return r.Service.Disarm(ctx)
}

// returns notes that the service is to be given back, if it was disarmed or pinned. giveBack does it, once that is
// recorded.
func (s *service) returns() { s.Returns, s.Ends = s.Disarmed || s.Pinned, false }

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
			select { // there is no event to wait for
			case <-h.ctx.Done():
				return
			case <-time.After(undoAgain):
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
	if r.alive() {
		if h.client(e.name).Dumped() { // it may be paused, and a watchdog would kill it
			return errs.New(errs.Conflict, "something is left of the last checkpoint of workload %s", e.name)
		}
		owns, err := h.handToManager(ctx, e, &r)
		if err != nil {
			return err
		}
		if !owns {
			r.Service.Returns = false
			return h.put(e, r)
		}
	}
	if s.Pinned && r.alive() { // one that has just come has no pin yet, and its restore points are on other hosts
		if err := s.Pin(ctx); err != nil {
			return err
		}
	}
	if err := h.installUnit(ctx, r); err != nil {
		return err
	}
	state, err := s.Rearm(ctx)
	if err != nil {
		return err
	}
	if s.Pinned = s.Pinned && r.alive(); !s.Pinned {
		if err := s.Unpin(ctx); err != nil {
			return err
		}
	}
	if s.Disarmed && r.startsAgain(state) {
		if err := s.Start(ctx); err != nil {
			return err
		}
		h.log.Info("a service was started again", "workload", e.name, "service", s.Name)
	}
	if r.Service = (service{Service: s.Service, Pinned: s.Pinned}); r.State == gone {
		r.Service = service{}
	}
	return h.put(e, r)
}

// forgetService rearms the service of a workload that moved away and was then removed. It returns false if there is
// none.
func (h *Host) forgetService(ctx context.Context, name string) (back bool, err error) {
	h.mu.Lock()
	e := h.all[name]
	h.mu.Unlock()
	if e == nil {
		return false, nil
	}
	done, err := e.take(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	r := h.record(e)
	if r.State != gone || !r.Service.Disarmed {
		return false, nil
	}
	r.Service.returns()
	if err := h.put(e, r); err != nil {
		return false, err
	}
	return true, h.giveBackLocked(ctx, e)
}

// startsAgain reports whether the manager of r's service would have started it by now, had it not been disarmed.
func (r record) startsAgain(s supervisor.State) bool {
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
func (h *Host) mayRestore(ctx context.Context, e *entry, r *record) error {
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
	return h.disarm(ctx, e, r, false)
}

// serviceOf finds the service of a tree that an earlier release has adopted.
func (h *Host) serviceOf(ctx context.Context, r *record) {
	if r.Spec.Kind != workload.Adopt || !r.alive() || r.Boot != h.boot {
		return
	}
	watch, err := supervisor.Of(ctx, r.Pid)
	if err != nil {
		h.log.Warn("cannot determine an adopted tree's service manager", "workload", r.Spec.Name, "error", err)
	}
	r.Service.Service = watch.Service
}

// Disarm implements tree.SourceTree.
func (l *lent) Disarm(ctx context.Context) error {
	done, err := l.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := l.h.record(l.e)
	if r.Migration != l.id || r.Role != migration.Source {
		return errs.New(errs.Conflict, "migration %s has no tree of workload %s any more", l.id, l.e.name)
	}
	if err := l.h.disarm(ctx, l.e, &r, false); err != nil {
		return err
	}
	return r.barContainer()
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
	if r.Service.returns(); r.Service.Returns {
		err = h.put(e, r)
		h.giveBack(e)
	}
	return err
}
