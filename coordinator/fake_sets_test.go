package coordinator

import (
	"context"
	"errors"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// RestoreSet restores the members in turn. Like a worker, it leaves none running if one fails.
func (h *fakeWorker) RestoreSet(ctx context.Context, req workerapi.SetRestore) (all []workload.Status, err error) {
	for _, m := range req.Members {
		var st workload.Status
		if m.FilesOnly {
			st, err = h.served().StartOnFiles(ctx, m.Name, workerapi.FilesRequest{Dir: m.Dir, Epoch: m.Epoch, Key: m.Key})
		} else {
			st, err = h.served().Restore(ctx, m.Name, m.Dir, m.Final, m.Epoch, m.Key)
		}
		if err != nil {
			for _, restored := range all {
				err = errors.Join(err, h.Remove(ctx, restored.Name, true))
			}
			return nil, err
		}
		all = append(all, st)
	}
	return all, nil
}

// DrillSet drills the members in turn.
func (h *fakeWorker) DrillSet(ctx context.Context, req workerapi.SetDrill) (all []workerapi.DrillReport, _ error) {
	for _, m := range req.Members {
		report, err := h.served().Drill(ctx, m.Name, m.DrillRequest)
		if err != nil {
			return nil, err
		}
		all = append(all, report)
	}
	return all, nil
}
