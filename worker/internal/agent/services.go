package agent

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor"
	"drover/worker/internal/workloads"
)

var _ workerapi.Services = services{}

// services implements workerapi.Services for an agent with its own workloads.
type services struct {
	*workloads.Host
	a *Agent
}

// served returns what the API serves: the agent, with its Services if it has them.
func (a *Agent) served() workerapi.Worker {
	h, own := a.workloads.(*workloads.Host)
	if !own {
		return a
	}
	return struct {
		workerapi.Worker
		workerapi.Disasters
		workerapi.Services
		workerapi.Execer
		workerapi.Archive
		workerapi.Verifier
		workerapi.Discoverer
		workerapi.Router
		workerapi.RangeChecker
	}{a, a, services{h, a}, h, archive{a.kept}, a, services{h, a}, services{h, a}, services{h, a}}
}

// Update also has a restore point taken with the new spec within seconds.
func (s services) Update(ctx context.Context, spec workload.Spec, epoch migration.Epoch, grace time.Duration) (workload.Status, error) {
	began := time.Now()
	st, err := s.Host.Update(ctx, spec, epoch, grace)
	if err == nil && (!spec.Traits().Sandboxed || st.Started.After(began)) {
		err = s.a.guard.Unprotect(ctx, spec.Name) // the leader repeats its order, which begins with a point
	} else if err == nil {
		s.a.guard.Hurry(spec.Name)
	}
	return st, err
}

// StartOnFiles keeps the restore point unchanged while it is in use.
func (s services) StartOnFiles(ctx context.Context, name string, req workerapi.FilesRequest) (workload.Status, error) {
	dir, release, err := s.a.kept.Use(req.Dir, req.Key)
	if err != nil {
		return workload.Status{}, err
	}
	defer release()
	if err := s.a.endFenced(ctx, name, req.Epoch); err != nil {
		return workload.Status{}, err
	}
	req.Dir = dir
	return s.Host.StartOnFiles(ctx, name, req)
}

// Release first detaches the tracker of restore points.
func (s services) Release(ctx context.Context, name string, epoch migration.Epoch) error {
	if err := s.a.guard.Unprotect(ctx, name); err != nil {
		return err
	}
	return s.Host.Release(ctx, name, epoch)
}

func (s services) Examine(ctx context.Context, spec workload.Spec) (workerapi.Inventory, error) {
	d, own := s.a.doctorCalls.(doctor.Doctor)
	if !own {
		return workerapi.Inventory{}, errs.New(errs.Unavailable, "this worker's doctor looks only at workloads")
	}
	st, err := s.Locate(ctx, spec)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	d.Workloads = func(ctx context.Context) ([]workload.Status, error) {
		here, err := s.Workloads(ctx)
		return append([]workload.Status{st}, here...), err
	}
	return d.Inspect(ctx, spec.Name)
}
