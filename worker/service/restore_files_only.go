package service

import (
	"context"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/snapshot"
)

// StartOnFiles restores only the files of a restore point, and starts the program afresh on them.
func (h *Host) StartOnFiles(ctx context.Context, name string, req workerapi.FilesRequest) (workload.Status, error) {
	began := time.Now()
	var notes []string
	st, err := h.restoreAs(ctx, name, req.Dir, migration.Running, req.Epoch, req.Key, func(m *snapshot.Manifest) error {
		m.FilesOnly = true
		m.KeepStopped = nil
		if why := m.Contents.FilesOnly; why != "" {
			notes = []string{"it was started afresh, because its point has only files: " + why}
		}
		return m.IsOf(name, "restore point "+req.Dir)
	})
	if err != nil {
		return st, err
	}
	now := h.service(name).awaitStart(ctx, nil, began)
	now.Notes = slices.Concat(notes, st.Notes)
	return now, nil
}

// checkProcesses fails if the processes are to be restored from a point that has none.
func checkProcesses(m snapshot.Manifest) error {
	if m.FilesOnly || m.Contents.FilesOnly == "" {
		return nil
	}
	return workerapi.Unrestorable(errs.New(errs.Refused, "the restore point of %s has only its files: %s", m.Spec.Name, m.Contents.FilesOnly))
}

// mayStartAfresh fails if nothing on this host knows how to start the workload that r is about to restore.
func mayStartAfresh(r records.Record) error {
	if r.Spec.Traits().Sandboxed || r.Service.Name != "" {
		return nil
	}
	return errs.New(errs.Refused, "service %s was adopted, and no service manager of this host knows how to start it", r.Spec.Name).
		WithNext("install its unit here; or copy its files out of the point, and start it by hand: drover points ls %s", r.Spec.Name)
}

// startAfresh brings the files of a checkpoint back, and starts the workload on them. A service is left to its manager:
// r then has no tree, and a start is due.
func (svc *Service) startAfresh(ctx context.Context, x snapshot.Restoration, r *records.Record, u *resources.Undo) error {
	if err := x.RunFiles(ctx, r, u); err != nil {
		return err
	}
	if r.Spec.Traits().Sandboxed {
		return x.Driver.Lifecycle.Again(ctx, svc.host.here, r, u)
	}
	r.State = workload.Exited
	r.Exited = time.Now().UTC()
	r.StartDue = true
	r.Place.Cgroup = ""
	r.End = &workload.End{Cause: workload.HostDown, At: r.Exited, Restarting: true}
	return nil
}
