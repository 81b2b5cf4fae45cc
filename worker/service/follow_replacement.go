package service

import (
	"context"
	"time"

	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
)

// pinReplacement deals with a pinned container that was created anew so shortly before its host went down that the new one
// was never followed. The boot has blocked that one by its name, or started it if an earlier release wrote the pin. It is
// pinned and stopped, and r gets it as lost with the host: it starts when the cluster has confirmed its owner. now is what
// the manager says of r's service, and the result is the same for the container that r has afterwards.
func (svc *Service) pinReplacement(ctx context.Context, r *records.Record, now supervisor.Now) (supervisor.Now, error) {
	was := r.Service
	next := *r
	if !was.Pinned || was.Disarmed || r.Stopping != "" {
		return now, nil
	}
	ctx, cancel := context.WithTimeout(ctx, resources.EndTime)
	defer cancel()
	svc.host.driver(r.Spec).Guard.Renew(ctx, svc.host.here, &next)
	if next.Service.Name == was.Name {
		return now, nil
	}
	now, err := next.Service.Now(ctx)
	if err != nil {
		return now, err
	}
	for _, step := range []func(context.Context) error{next.Service.Pin, next.Service.Stop, was.Unpin} {
		if err := step(ctx); err != nil {
			return now, err
		}
	}
	svc.blockStarts(next)
	next.State = workload.Lost
	next.End = &workload.End{Cause: workload.HostDown, At: time.Now().UTC()}
	*r, now.Boots = next, now.Boots || now.Up
	return now, nil
}
