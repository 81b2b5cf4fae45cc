package worker

import (
	"context"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// apiServer implements workerapi.Calls. It inherits the calls of Agent, and new calls become methods of it.
type apiServer struct {
	rpc.Seal
	*Agent
}

// served returns the calls that the API serves.
func (a *Agent) served() workerapi.Calls { return apiServer{Agent: a} }

// Update implements workerapi.Calls. For a protected workload, it also causes a restore point with the new spec to be
// taken within seconds.
func (s apiServer) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	began := time.Now()
	st, err := s.giveAddress(spec, spec.UpdateWith("--address "+spec.Address+" --spare SPARE"), func() (workload.Status, error) {
		return s.services.Update(ctx, spec, epoch, grace)
	})
	if err == nil && (!spec.Traits().Sandboxed || st.Started.After(began)) {
		err = s.guard.Unprotect(ctx, spec.Name) // the leader then calls Protect again, which takes a point at once
	} else if err == nil {
		s.guard.Hurry(spec.Name)
	}
	return st, err
}

// StartOnFiles implements workerapi.Calls. It keeps the restore point unchanged while it is in use.
func (s apiServer) StartOnFiles(ctx context.Context, name string, req workerapi.FilesRequest) (workload.Status, error) {
	dir, release, err := s.pointStore.Use(req.Dir, req.Key)
	if err != nil {
		return workload.Status{}, err
	}
	defer release()
	if err := s.endFenced(ctx, name, req.Epoch); err != nil {
		return workload.Status{}, err
	}
	req.Dir = dir
	return s.services.StartOnFiles(ctx, name, req)
}

// Release implements workerapi.Calls. It first stops taking restore points, which detaches their page tracker from the
// tree.
func (s apiServer) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	if err := s.guard.Unprotect(ctx, name); err != nil {
		return err
	}
	return s.services.Release(ctx, name, epoch)
}

func (s apiServer) Examine(ctx context.Context, spec workload.Spec) (workerapi.Inventory, error) {
	st, err := s.services.Locate(ctx, spec)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	d := s.doctor
	d.Workloads = func(ctx context.Context) ([]workload.Status, error) {
		here, err := s.services.Workloads(ctx)
		return append([]workload.Status{st}, here...), err
	}
	return d.Inspect(ctx, spec.Name)
}
