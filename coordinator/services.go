package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

var _ api.Services = service{}

func (s service) StartWorkload(ctx context.Context, name string) (api.Workload, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Workload, error) { return l.lifecycle.StartAgain(ctx, name) })
}

func (s service) RestartWorkload(ctx context.Context, name string, grace time.Duration) (api.Workload, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Workload, error) { return l.lifecycle.Restart(ctx, name, grace) })
}

func (s service) UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (api.Updated, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Updated, error) {
		out, err := l.lifecycle.Update(ctx, name, req)
		if err == nil && out.Workload.Spec.Network != "" {
			l.networks.Await(ctx)
		}
		return out, err
	})
}

func (s service) Release(ctx context.Context, name string) (api.Removal, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Removal, error) { return l.lifecycle.Release(ctx, name) })
}

func (s service) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return asLeader(s.Coordinator, func(l *lead) (workerapi.Disarmed, error) { return l.lifecycle.Rearm(ctx, host, req) })
}

func (s service) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.DoctorReport, error) { return l.moves.DoctorUnadopted(ctx, req) })
}
