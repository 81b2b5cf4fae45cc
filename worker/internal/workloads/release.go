package workloads

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
	"drover/worker/internal/supervisor"
)

// Locate returns the status that the running tree of spec would have if it were adopted. It changes nothing.
func (h *Host) Locate(ctx context.Context, spec workload.Spec) (workload.Status, error) {
	t, err := drivers.For(spec).Lifecycle.Locate(ctx, h.here, spec)
	return workload.Status{Name: spec.Name, Spec: spec, State: workload.Running, Pid: t.Pid, Cgroup: t.Cgroup}, err
}

// Release implements workerapi.Services. The files stay where they are. The host keeps the address, unless that is a
// cluster network's, which the record will give to another.
func (h *Host) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	e, err := h.known(name)
	if err != nil {
		return err
	}
	h.Filled(name)
	return e.with(ctx, func() error {
		r := h.record(e)
		if err := mayOwn(r, epoch, "release"); err != nil {
			return err
		}
		if r.State == workload.Stopped {
			return errs.New(errs.Conflict, "workload %s is stopped, and nobody would continue it", name).WithNext("drover continue %s", name)
		}
		if r, err = h.mayDump(ctx, e); err != nil {
			return err
		}
		if r.Service.Pinned {
			if err := r.Service.Unpin(ctx); err != nil {
				return err
			}
		}
		r.Service.Pinned = false
		r.Service.MarkReturn()
		if err := h.store.Put(r); err != nil {
			return err
		}
		if err := h.giveBackLocked(ctx, e); err != nil {
			return err
		}
		if r = h.record(e); r.Spec.Network != "" {
			if err := h.here.Disconnect(ctx, r.Spec); err != nil {
				return err
			}
		} else if r.HasEnded() && r.Spec.Address != "" { // for the next start by hand
			if err := h.takeAddress(ctx, r.Spec); err != nil {
				h.log.Warn("a released service does not get its address", "workload", name, "error", err)
			}
		}
		if err := h.store.Put(r.Left(max(r.Epoch, epoch))); err != nil { // first, so that follow does not replace the keeper
			return err
		}
		if err := h.here.EndKeeper(ctx, name); err != nil || r.Boot != h.boot {
			return err
		}
		return h.here.LetGo(ctx, r.Place)
	})
}

// Rearm implements workerapi.Services.
func (h *Host) Rearm(ctx context.Context, req workerapi.RearmRequest) (out workerapi.Disarmed, err error) {
	if req.Unit == "" || len(req.Unit) > 255 || strings.ContainsAny(req.Unit, "/\x00") {
		return out, errs.New(errs.Invalid, "%.80q names no unit", req.Unit)
	}
	s := records.Service{Service: supervisor.Systemd(req.Unit)}
	out.Unit = s.Name
	var left []*entry
	guarded := false // a record would have a drop-in put back that is missing now
	for _, r := range h.store.All() {
		switch {
		case r.Service.Name != s.Name && r.Service.Unit != s.Name:
		case r.State != records.Gone:
			return out, errs.New(errs.Conflict, "%s belongs to workload %s on this host", s.Name, r.Spec.Name).WithNext("drover show %s", r.Spec.Name)
		default:
			out.Workload, s.Data, left = r.Spec.Name, r.Service.Data, append(left, h.entry(r.Spec.Name))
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
	if out.Data, err = h.Data(ctx, slices.Compact(slices.Sorted(slices.Values(append(dirs, s.Data...))))); err != nil || !req.Confirm {
		return out, err
	}
	for _, e := range left {
		done, err := e.take(ctx)
		if err != nil {
			return out, err
		}
		defer done()
		r := h.record(e)
		if r.State != records.Gone {
			return out, errs.New(errs.Conflict, "workload %s is just coming back to this host", e.name)
		}
		r.Service = records.Service{}
		if err := h.store.Put(r); err != nil {
			return out, err
		}
	}
	_, err = s.Rearm(ctx)
	err = cmp.Or(err, s.Unpin(ctx))
	out.Rearmed = err == nil
	return out, err
}

// Data implements workerapi.Services.
func (h *Host) Data(ctx context.Context, dirs []string) (all []workerapi.DataSeen, err error) {
	for _, dir := range dirs {
		all = append(all, workerapi.DataSeen{Path: dir, Changed: lastChange(ctx, dir)})
	}
	return all, ctx.Err()
}

// mostLookedAt bounds the names that lastChange reads in one directory tree.
const mostLookedAt = 100_000

// lastChange returns when a regular file below dir was last written, zero if there is none.
func lastChange(ctx context.Context, dir string) (newest time.Time) {
	names := 0
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // what cannot be read does not count
		if names++; names > mostLookedAt || ctx.Err() != nil {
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
