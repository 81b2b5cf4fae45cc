package worker

import (
	"context"
	"errors"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/points"
)

// RestoreSet implements workerapi.Calls.
func (s apiServer) RestoreSet(ctx context.Context, req workerapi.SetRestore) ([]workload.Status, error) {
	var names []string
	for _, m := range req.Members {
		names = append(names, m.Name)
	}
	all := make([]workload.Status, len(names))
	err := barrier.RestoreTogether(ctx, names, func(ctx context.Context, i int) (err error) {
		if m := req.Members[i]; m.FilesOnly {
			all[i], err = s.StartOnFiles(ctx, m.Name, workerapi.FilesRequest{Dir: m.Dir, Epoch: m.Epoch, Key: m.Key})
		} else {
			all[i], err = s.Restore(ctx, m.Name, m.Dir, m.Final, m.Epoch, m.Key)
		}
		return err
	})
	return all, points.Reported(err)
}

// DrillSet implements workerapi.Calls.
func (s apiServer) DrillSet(ctx context.Context, req workerapi.SetDrill) ([]workerapi.DrillReport, error) {
	var names []string
	for _, m := range req.Members {
		names = append(names, m.Name)
	}
	reports := make([]workerapi.DrillReport, len(names))
	failures := make([]error, len(names))
	refused := barrier.RestoreTogether(ctx, names, func(ctx context.Context, i int) error {
		reports[i], failures[i] = s.Drill(ctx, names[i], req.Members[i].DrillRequest)
		if reports[i].Error != "" {
			return errors.New(reports[i].Error)
		}
		return failures[i]
	})
	if errs.KindOf(refused) == errs.Invalid {
		return nil, refused
	}
	return reports, errors.Join(failures...)
}

// Rehearse implements workerapi.Calls. It keeps the restore points unchanged while they are in use.
func (s apiServer) Rehearse(ctx context.Context, req workerapi.RehearsalRequest) ([]workerapi.Rehearsal, error) {
	for i, m := range req.Members {
		dir, release, err := s.pointStore.Use(m.Dir, m.Key)
		if err != nil {
			return nil, err
		}
		defer release()
		req.Members[i].Dir = dir
	}
	return s.services.Rehearse(ctx, req)
}
