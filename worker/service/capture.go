package service

import (
	"context"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/records"
	"drover/worker/snapshot"
)

// refreshLocked asks a container's manager for its present settings, stores them in the record, and returns the record.
func (svc *Service) refreshLocked(ctx context.Context) (records.Record, error) {
	r := svc.Record()
	if !r.Spec.IsContainer() || r.State != workload.Running {
		return r, nil
	}
	if err := svc.host.driver(r.Spec).Source.Refresh(ctx, &r); err != nil {
		return r, err
	}
	return r, svc.host.here.Store.Put(r)
}

// subject collects what package snapshot needs to capture r's tree. besides are directories that it must not copy.
func (svc *Service) subject(ctx context.Context, r records.Record, besides ...string) snapshot.Subject {
	s := snapshot.Subject{
		Host: svc.host.here, Driver: svc.host.driver(r.Spec), Record: r, Engine: svc.dumpEngine(svc.host.here.Keeper(r.Spec.Name), r), CRIU: svc.host.cfg.features(ctx).Version,
		Attached: svc.host.attached.SaverOf(r).Save,
		Firewall: svc.host.access.Saver(r),
		Servers:  func() []workerapi.LocalServer { return svc.host.servers.Of(r.Spec.Name) },
	}
	if picker := svc.host.local.Storer(r, besides...); picker != nil {
		s.Local = picker
	}
	return s
}
