package workloads

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/pidns"
	"drover/worker/internal/tree/pids"
)

// planPids gives an incoming tree a pid namespace if one of its pids is taken. Else it keeps new processes, including
// the keeper and CRIU, from taking them.
func (h *Host) planPids(r *records.Record, wanted []int) {
	if len(wanted) == 0 {
		return
	}
	here, err := pids.Read()
	if len(here.Taken(wanted)) > 0 && here.FitInNamespace(wanted) {
		r.Place.PidCounter = pidns.Counter(wanted)
	} else if err == nil {
		err = here.Avoid(wanted)
	}
	if err != nil {
		h.log.Warn("new processes may take an incoming tree's pids", "error", err)
	}
}

// Keep implements tree.Reservation.
func (s *reservation) Keep(ctx context.Context) error {
	done, err := s.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := s.h.record(s.e)
	if r.Migration != s.id || r.Role != migration.Target {
		return nil
	}
	s.h.here.SweepPrograms(ctx, r)
	if !r.Service.Arrives && !r.Probation && r.Cold == nil {
		return nil
	}
	r.Apply(s.h.boot, restart.MovedIn{})
	r.Cold, r.Service.Cold = nil, false
	if err := s.h.store.Put(r); err != nil {
		return err
	}
	soon, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	_ = s.h.giveBackLocked(soon, s.e) // try before the migration ends; giveBack retries and logs
	s.h.giveBack(s.e)
	return nil
}

// handToManager hands a tree that was restored into its service's cgroup to the service manager. It reports whether the
// manager owns the tree.
func (h *Host) handToManager(ctx context.Context, e *entry, r *records.Record) (bool, error) {
	owns, err := r.Service.Owns(ctx, r.Pid)
	if err != nil {
		return false, err
	}
	offer, err := r.Service.Offer(ctx)
	if err != nil || offer.Cgroup == "" || filepath.Join(h.here.Mount, offer.Cgroup) != r.Place.Cgroup {
		return owns, err
	}
	if !owns && r.State != workload.Running { // a watchdog would kill it
		return false, nil
	}
	if !owns {
		if err := h.orphan(ctx, e, *r); err != nil {
			return false, err
		}
		if err := r.Service.TakeOver(ctx, r.Pid); err != nil {
			return false, err
		}
		h.log.Info("a service was taken over by its manager", "workload", e.name, "service", r.Service.Name, "pid", r.Pid)
	}
	r.Place.Foreign = true // the manager removes it
	return true, nil
}

// orphan reparents a restored tree's root to the host's init, because a service manager sees only its own children
// exit. It does so by replacing the keeper, which is the parent.
func (h *Host) orphan(ctx context.Context, e *entry, r records.Record) error {
	for end := time.Now().Add(resources.EndTime); ; {
		p, err := proc.Stat(r.Pid)
		if err != nil || p.Parent == 1 {
			return err
		}
		if err := h.changeKeeper(ctx, e, r); err != nil {
			return err
		}
		if time.Now().After(end) {
			return errs.New(errs.Timeout, "process %d has the parent %d, not the host's first process", r.Pid, p.Parent)
		}
	}
}

// changeKeeper ends the keeper of an adopted tree, and gives it a new one.
func (h *Host) changeKeeper(ctx context.Context, e *entry, r records.Record) error {
	e.keeperYields.Store(true)
	if err := h.here.QuitKeeper(ctx, e.name); err != nil {
		return err
	}
	return h.replaceKeeper(ctx, e, r.Pid, r.Birth)
}

// renewKeeper replaces the keeper of a running service if it is of another release, which may not know its sandbox. The
// caller holds e's turn.
func (h *Host) renewKeeper(ctx context.Context, e *entry) error {
	r := h.record(e)
	if r.State != workload.Running || !r.Place.Foreign || r.Service.Name == "" || r.Spec.Traits().Recreated {
		return nil
	}
	pid, unknown := h.here.Keeper(e.name).Pid(ctx) // the dump starts one that is missing
	theirs, gone := os.Stat(proc.Path(pid, "exe"))
	ours, err := os.Stat(cmp.Or(h.here.Binary, "/proc/self/exe"))
	if unknown != nil || gone != nil || err != nil || os.SameFile(theirs, ours) {
		return nil //nolint:nilerr // see above
	}
	return errs.Wrap(h.changeKeeper(ctx, e, r), "give workload %s a keeper of this release", e.name)
}
