package main

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func (f *fake) Label(_ context.Context, req api.LabelRequest) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, name := range req.Hosts {
		h, ok := f.hosts[name]
		if !ok {
			return errs.New(errs.NotFound, "no host is called %q", name)
		}
		h.Labels = h.Labels.With(req.Set, req.Remove...)
		f.hosts[name] = h
	}
	for _, name := range req.Workloads {
		w := f.workloads[name]
		w.Labels = w.Labels.With(req.Set, req.Remove...)
		f.workloads[name] = w
	}
	return nil
}

// Maintain records nothing: watching finds one of Maintenances by the name.
func (*fake) Maintain(_ context.Context, spec api.MaintenanceSpec, _ bool) (api.Maintenance, error) {
	m := api.Maintenance{Spec: spec}
	if spec.Name == "" {
		m.Spec.Name = "maint-1"
	}
	for i, name := range spec.Hosts {
		m.Hosts = append(m.Hosts, api.MaintainedHost{Name: name, Wave: 1 + i/spec.AtOnce})
	}
	if spec.Name == "patch" {
		m.Forecast, m.Warnings = &api.MaintenanceForecast{Waves: 2, HostTakes: 5 * time.Minute, Takes: 11 * time.Minute}, patchDay().Warnings
		m.Forecast.Moves = []api.MaintenanceMove{
			{Wave: 1, Workload: "web", From: "alpha", To: "beta", Way: api.WayLive, Pause: 120 * time.Millisecond, Measured: true},
			{Wave: 1, Workload: "ring", From: "alpha", To: "beta", Way: api.WayCold, Pause: 2 * time.Second},
			{Wave: 2, Workload: "gpu", From: "beta", Way: api.WayStays, Why: reason.New(reason.WorkloadStays, "it stays")},
			{Wave: 2, Workload: "vm", From: "beta", Way: api.WayNone, Why: reason.New(reason.NoHostFits, "it has a device").WithCommand("close it")},
		}
	}
	return m, nil
}

// patchDay returns a maintenance that has all that a summary can show.
func patchDay() api.Maintenance {
	aside := workerapi.Finding{Check: "volumes", Host: "beta", Grade: workerapi.Warning, Detail: "/srv is set aside"}
	return api.Maintenance{
		Spec: api.MaintenanceSpec{Name: "patch"}, State: api.PlanDone, Ended: longAgo,
		Hosts: []api.MaintainedHost{
			{Name: "alpha", Step: api.StepDone, Command: workerapi.CommandState{Patched: "libc6 2.41-1 2.41-2\n", Packages: 1}},
			{Name: "beta", Step: api.StepSkipped, Why: reason.New(reason.StartFailed, "beta is back, but gpu crashed")},
		},
		Moves: []api.MaintenanceMove{
			{Workload: "web", From: "alpha", To: "beta", Way: api.WayLive, Pause: 120 * time.Millisecond, Measured: true},
			{Workload: "gpu", From: "beta", Way: api.WayStays},
		},
		Warnings: []api.Warning{{Workload: "web", Finding: aside}},
		Stale:    &api.Staleness{Workloads: []api.StaleWorkload{{Name: "web", Host: "beta", Files: []string{"libc.so.6"}, Step: api.StaleLeft}}},
	}
}

func (*fake) Maintenances(context.Context) ([]api.Maintenance, error) {
	failed := api.MaintainedHost{
		Name: "alpha", Step: api.StepFailed, Command: workerapi.CommandState{Output: "E: no \x1b[31mspace\n"},
		Why: reason.New(reason.CommandFailed, "the command has exited with 100 on alpha").WithCommand("resume it"),
	}
	return []api.Maintenance{
		{Spec: api.MaintenanceSpec{Name: "maint-1"}, State: api.PlanDone, Ended: longAgo, Hosts: []api.MaintainedHost{{Name: "alpha", Step: api.StepDone}}},
		{Spec: api.MaintenanceSpec{Name: "fails"}, State: api.PlanFailed, Ended: longAgo, Hosts: []api.MaintainedHost{failed}},
		{Spec: api.MaintenanceSpec{Name: "later"}, State: api.PlanRunning, Reasons: []reason.Reason{reason.New(reason.WaitsToStart, "its window")}},
		patchDay(),
	}, nil
}

func (f *fake) WatchMaintenance(ctx context.Context, name string, tell func(api.Maintenance) error) error {
	all, _ := f.Maintenances(ctx)
	m, err := api.FindMaintenance(all, name)
	if err != nil {
		return err
	}
	return tell(m)
}

func (*fake) SteerMaintenance(_ context.Context, name string, how api.Steering) (api.Maintenance, error) {
	return api.Maintenance{Spec: api.MaintenanceSpec{Name: name}, State: api.PlanState(how)}, nil
}
