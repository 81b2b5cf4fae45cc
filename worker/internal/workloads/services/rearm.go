package services

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/workloads/registry"
)

// RearmLocked is giveBackOnce with e's lock held. It restarts an exited service if the manager would have.
func (sc *Controller) RearmLocked(ctx context.Context, e *registry.Entry) error {
	r := e.Record()
	s := r.Service
	if !s.Returns {
		return nil
	}
	if r.Listed() && r.RestartState(sc.Registry.Boot).PinExpired() { // it may be recovered elsewhere, and may have no pin yet
		r.Service.Returns = false
		return sc.Here.Store.Put(r)
	}
	if s.Boots && s.Disarmed && r.Listed() && (!r.Place.Foreign || s.Enables) { // it has come from another host
		if err := s.Enable(ctx); err != nil {
			return err
		}
	}
	if r.Alive() {
		if sc.Here.Keeper(e.Name).Dumped() { // it may be paused, and a watchdog would kill it
			return errs.New(errs.Conflict, "something is left of the last checkpoint of workload %s", e.Name)
		}
		owns, err := sc.handToManager(ctx, e, &r)
		if err != nil {
			return err
		}
		if !owns {
			r.Service.Returns = false
			return sc.Here.Store.Put(r)
		}
	}
	if s.Pinned = s.Pinned && r.Listed(); s.Pinned { // one that has just come has no pin yet
		if err := s.Pin(ctx); err != nil {
			return err
		}
	}
	if err := sc.Here.InstallUnit(ctx, r); err != nil {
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
	r.Apply(sc.Registry.Boot, restart.Rearmed{Policy: restart.ManagerPolicy(state.Restart), Exit: state.Exit, StartRefused: state.Wanted})
	if r.Service = (records.Service{Service: s.Service, Pinned: s.Pinned, Boots: s.Boots}); r.State == records.Gone {
		r.Service = records.Service{}
	}
	return sc.Here.Store.Put(r)
}

// handToManager hands a tree that was restored into its service's cgroup to the service manager. It reports whether the
// manager owns the tree.
func (sc *Controller) handToManager(ctx context.Context, e *registry.Entry, r *records.Record) (bool, error) {
	owns, err := r.Service.Owns(ctx, r.Pid)
	if err != nil {
		return false, err
	}
	offer, err := r.Service.Offer(ctx)
	if err != nil || offer.Cgroup == "" || filepath.Join(sc.Here.Mount, offer.Cgroup) != r.Place.Cgroup {
		return owns, err
	}
	if !owns && r.State != workload.Running { // a watchdog would kill it
		return false, nil
	}
	if !owns {
		if err := sc.Keepers.ReparentToInit(ctx, e, *r); err != nil {
			return false, err
		}
		if err := r.Service.TakeOver(ctx, r.Pid); err != nil {
			return false, err
		}
		sc.Log.Info("a service was taken over by its manager", "workload", e.Name, "service", r.Service.Name, "pid", r.Pid)
	}
	r.Place.Foreign = true // the manager removes it
	return true, nil
}

// RearmLeftBehind implements workerapi.Services.
func (sc *Controller) RearmLeftBehind(ctx context.Context, req workerapi.RearmRequest) (out workerapi.Disarmed, err error) {
	if req.Unit == "" || len(req.Unit) > 255 || strings.ContainsAny(req.Unit, "/\x00") {
		return out, errs.New(errs.Invalid, "%.80q names no unit", req.Unit)
	}
	s := records.Service{Service: supervisor.Systemd(req.Unit)}
	out.Unit = s.Name
	var left []*registry.Entry
	guarded := false // a record would have a drop-in put back that is missing now
	for _, r := range sc.Here.Store.All() {
		switch {
		case r.Service.Name != s.Name && r.Service.Unit != s.Name:
		case r.State != records.Gone:
			return out, errs.New(errs.Conflict, "%s belongs to workload %s on this host", s.Name, r.Spec.Name).WithNext("drover show %s", r.Spec.Name)
		default:
			out.Workload, s.Data, left = r.Spec.Name, r.Service.Data, append(left, sc.Registry.Entry(r.Spec.Name))
			guarded = guarded || r.Service.Disarmed && !r.Service.Returns
		}
	}
	var dirs []string
	if out.Since, dirs, err = s.Blocked(ctx); out.Since.IsZero() && guarded {
		out.Since = time.Now().UTC()
	}
	if err != nil || out.Since.IsZero() {
		if offer, unknown := s.Offer(ctx); err == nil && unknown == nil && offer.Cgroup == "" && len(left) == 0 {
			return out, errs.New(errs.NotFound, "this host has no unit %s", s.Name).WithNext("name the unit, not the workload")
		}
		out.Rearmed = err == nil
		return out, err
	}
	if out.Data, err = LastChanges(ctx, slices.Compact(slices.Sorted(slices.Values(append(dirs, s.Data...))))); err != nil || !req.Confirm {
		return out, err
	}
	for _, e := range left {
		done, err := e.Lock(ctx)
		if err != nil {
			return out, err
		}
		defer done()
		r := e.Record()
		if r.State != records.Gone {
			return out, errs.New(errs.Conflict, "workload %s is just coming back to this host", e.Name)
		}
		r.Service = records.Service{}
		if err := sc.Here.Store.Put(r); err != nil {
			return out, err
		}
	}
	_, err = s.Rearm(ctx)
	err = cmp.Or(err, s.Unpin(ctx))
	out.Rearmed = err == nil
	return out, err
}

// LastChanges implements workerapi.Services.
func LastChanges(ctx context.Context, dirs []string) (all []workerapi.DataSeen, err error) {
	for _, dir := range dirs {
		all = append(all, workerapi.DataSeen{Path: dir, Changed: lastChange(ctx, dir)})
	}
	return all, ctx.Err()
}

// maxNames bounds the names that lastChange reads in one directory tree.
const maxNames = 100_000

// lastChange returns when a regular file below dir was last written, zero if there is none.
func lastChange(ctx context.Context, dir string) (newest time.Time) {
	names := 0
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // what cannot be read does not count
		if names++; names > maxNames || ctx.Err() != nil {
			return fs.SkipAll
		}
		if err == nil && d.Type().IsRegular() {
			if info, err := d.Info(); err == nil && info.ModTime().After(newest) {
				newest = info.ModTime().UTC()
			}
		}
		return nil
	})
	return newest
}
