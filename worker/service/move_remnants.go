package service

import (
	"context"
	"slices"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/keeper"
	"drover/worker/records"
)

// This file is about what a host has of a move whose tree has died on the target after COMMIT: the files there, and the
// frozen tree on the source. All of it works after a reboot too, when there is no Reservation any more.

// onTarget calls f under the lock of the workload that a migration has brought here, unless there is none, or its
// removal has begun.
func (h *Host) onTarget(ctx context.Context, id migration.ID, f func(*Service, records.Record) error) error {
	svc := h.moved(id)
	if svc == nil {
		return nil
	}
	return svc.withLock(ctx, func() error {
		if r := svc.Record(); r.Migration == id && r.Role == migration.Target && !r.Undoing {
			return f(svc, r)
		}
		return nil
	})
}

// FilesChanged reports whether the target's files may have changed since a moment of this boot. No process of the tree may
// be left. An error means that some of the files are gone or unreadable.
func (h *Host) FilesChanged(ctx context.Context, id migration.ID, since files.Moment) (bool, error) {
	svc := h.moved(id)
	if svc == nil {
		return true, nil
	}
	r := svc.Record()
	t := r.Spec.Traits()
	if len(r.Spec.Shared()) > 0 || t.DurableAtVerdict && r.State != records.Reserved { // others write these files too
		return true, nil
	}
	r.State = workload.Exited // a restore has moved the files from where they were received
	list := h.driver(r.Spec).Inspector.Files(h.here, r).Persistent()
	if t.Transient {
		list = slices.DeleteFunc(list, func(d files.Dir) bool { return d.Number == files.Layer })
	}
	return list.ChangedSince(ctx, since)
}

// FilesState says what a target that has rebooted has of the tree's files.
func (h *Host) FilesState(id migration.ID) workerapi.FilesState {
	svc := h.moved(id)
	if svc == nil {
		return ""
	}
	switch r := svc.Record(); {
	case r.Undoing:
		return ""
	case r.Flushed, r.Spec.Traits().DurableAtVerdict:
		return workerapi.FilesFlushed
	case slices.ContainsFunc(r.Place.Volumes, isMissing):
		return workerapi.FilesMissing
	}
	return workerapi.FilesIncomplete
}

// isMissing reports whether a volume that has arrived is gone. A power cut can undo its arrival, and what is at its path is
// then the host's own.
func isMissing(v volumes.Volume) bool { return v.Brought && v.On != "" && v.Replaced() }

// SetFilesAside renames the target's files, so that Reservation.Discard and Host.Vacate do not remove them. Idempotent.
func (h *Host) SetFilesAside(ctx context.Context, id migration.ID) error {
	here := h.here
	return h.onTarget(ctx, id, func(svc *Service, r records.Record) error {
		for _, v := range r.Place.Volumes {
			to := v.RescuePath()
			if to == "" || !v.Brought || v.On == "" || !files.Exists(v.Host) || isMissing(v) {
				continue
			}
			if err := here.Asides.Add(svc.Name, v.Host, to); err != nil {
				return err
			}
			if err := v.Rescue(to); err != nil {
				return errs.Wrap(err, "set volume %s aside", v.Host)
			}
			h.log.Warn("a move was rolled back after the service had run here; its files are set aside", "workload", svc.Name, "dir", to)
		}
		if err := here.SetRootAside(r); err != nil {
			return err
		}
		r.Undoing = true
		return here.Store.Put(r)
	})
}

// Stay is Reservation.Keep for a target that has rebooted. Idempotent.
func (h *Host) Stay(ctx context.Context, id migration.ID) error {
	return h.onTarget(ctx, id, func(svc *Service, r records.Record) error {
		if !r.HasEnded() {
			return nil
		}
		defer h.attached.Confirm(ctx, svc.Name, id)
		defer h.local.Confirm(ctx, svc.Name, id)
		r.Apply(h.boot, restart.MovedIn{Crashed: canRestart(r)})
		return h.here.Store.Put(r)
	})
}

// canRestart reports whether drover can have another tree of r's workload started. Nobody knows how to start a plain
// process, and a pod's containers are the kubelet's to restart.
func canRestart(r records.Record) bool {
	t := r.Spec.Traits()
	return t.Sandboxed || r.Service.Name != "" && !t.Transient
}

// hasCrashed reports whether the tree's root is known to have ended with a failure.
func (s *Reservation) hasCrashed() bool {
	if r := s.svc.Record(); r.HasEnded() {
		return r.ExitKnown && (r.ExitCode != 0 || r.Signal != 0)
	}
	_, code, signal := s.rootState()
	return signal != 0 || code != nil && *code != 0
}

// acceptDeadLocked records a copy that was killed before Accept as this host's workload, and returns the new record.
func (s *Reservation) acceptDeadLocked(ctx context.Context, r records.Record) records.Record {
	r.Epoch++
	r.Started = time.Now().UTC()
	s.svc.noteEnd(ctx, &r, keeper.State{Exited: true, Known: true, Signal: int(syscall.SIGKILL)}, false)
	r.Uncleared = true
	s.svc.keepLocked(r)
	s.svc.cleanUpLocked(ctx, r)
	return s.svc.Record()
}

// KeepsImages reports whether a source needs that directory since Source.Keep.
func (h *Host) KeepsImages(images string) bool {
	return slices.ContainsFunc(h.here.Store.All(), func(r records.Record) bool {
		return r.Kept != nil && r.Kept.Images == images && r.Alive()
	})
}
