package service

import (
	"cmp"
	"context"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/records"
	"drover/worker/resources"
)

// rearmLeftBehind lets a unit start again that has stayed disarmed since its workload left this host. The data here may
// be old, so without req.Confirm it only reports when that was last changed. With it, the data returns to its paths.
func (h *Host) rearmLeftBehind(ctx context.Context, req workerapi.RearmRequest) (out workerapi.Disarmed, err error) {
	if req.Unit == "" || len(req.Unit) > 255 || strings.ContainsAny(req.Unit, "/\x00") {
		return out, errs.New(errs.Invalid, "%.80q names no unit", req.Unit)
	}
	s := records.Service{Service: supervisor.Systemd(req.Unit)}
	out.Unit = s.Name
	var left []*Service
	guarded := false // a record says that the unit is disarmed, even if its drop-in is missing now
	for _, r := range h.here.Store.All() {
		switch {
		case r.Service.Name != s.Name && r.Service.Unit != s.Name:
		case r.State != records.Gone:
			return out, errs.New(errs.Conflict, "%s belongs to service %s on this host", s.Name, r.Spec.Name).
				WithNext("drover show %s", r.Spec.Name)
		default:
			out.Workload = r.Spec.Name
			s.Data = r.Service.Data
			left = append(left, h.service(r.Spec.Name))
			guarded = guarded || r.Service.Disarmed && !r.Service.Returns
		}
	}
	var dirs []string
	if out.Since, dirs, err = s.Blocked(ctx); out.Since.IsZero() && guarded {
		out.Since = time.Now().UTC()
	}
	if err != nil || out.Since.IsZero() {
		if offer, unknown := s.Offer(ctx); err == nil && unknown == nil && offer.Cgroup == "" && len(left) == 0 {
			return out, errs.New(errs.NotFound, "this host has no unit %s", s.Name).WithNext("name the unit, not the service")
		}
		out.Rearmed = err == nil
		return out, err
	}
	dirs = slices.Compact(slices.Sorted(slices.Values(append(dirs, s.Data...))))
	if out.Data, err = h.Data(ctx, dirs); err != nil || !req.Confirm {
		return out, err
	}
	for _, svc := range left {
		unlock, err := svc.acquireLock(ctx)
		if err != nil {
			return out, err
		}
		defer unlock()
		r := svc.Record()
		if r.State != records.Gone {
			return out, errs.New(errs.Conflict, "service %s is just coming back to this host", svc.Name)
		}
		if err := resources.OutdatedOn(h.here).PutBack(svc.Name, slices.Concat(r.OldData, dirs)); err != nil {
			return out, err
		}
		r.Service = records.Service{}
		if err := h.here.Store.Put(r); err != nil {
			return out, err
		}
	}
	_, err = s.Rearm(ctx)
	err = cmp.Or(err, s.Unpin(ctx))
	out.Rearmed = err == nil
	return out, err
}

// Data returns when a file was last written in each of the directories. For one that no workload of this host
// uses, its outdated copy counts.
func (h *Host) Data(ctx context.Context, dirs []string) (all []workerapi.DataSeen, err error) {
	for _, dir := range dirs {
		at := dir
		if old, has := resources.OutdatedOn(h.here).Latest(dir); has && (!files.Exists(dir) || h.here.UserOf("", dir) == "") {
			at = old.Path
		}
		all = append(all, workerapi.DataSeen{Path: dir, Changed: lastChange(ctx, at)})
	}
	return all, ctx.Err()
}

// maxNames bounds the names that lastChange reads in one directory tree.
const maxNames = 100_000

// lastChange returns when a regular file below dir was last written, zero if there is none.
func lastChange(ctx context.Context, dir string) (newest time.Time) {
	names := 0
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error { // what cannot be read does not count
		names++
		if names > maxNames || ctx.Err() != nil {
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

// Rearm lets this host start a job or a service again that a workload has left behind.
func (h *Host) Rearm(ctx context.Context, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	out, err := h.attached.RearmJob(ctx, supervisor.Systemd(req.Unit).Name, req.Confirm)
	if out.Workload != "" {
		return out, err
	}
	out, err = h.rearmLeftBehind(ctx, req)
	if out.Rearmed && out.Workload != "" && req.Confirm {
		h.attached.Rearmed(ctx, out.Workload)
	}
	return out, err
}
