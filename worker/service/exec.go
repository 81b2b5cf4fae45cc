package service

import (
	"context"
	"io"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/execs"
	"drover/worker/probe"
)

// Exec starts a command (`drover exec`) or a file copy (`drover cp`) in the namespaces of a running tree. It waits for
// a dump that is under way.
func (h *Host) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	svc, err := h.listed(name)
	if err != nil {
		return nil, err
	}
	unlock, err := svc.acquireLock(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	r := svc.Record()
	if err := r.MayChange("enter"); err != nil {
		return nil, err
	}
	if r.State != workload.Running {
		return nil, errs.New(errs.Conflict, "cannot enter service %s: it is %s", name, r.State).WithNext("see `drover show %s`", name)
	}
	env, err := h.driver(r.Spec).Inspector.Environment(r)
	if err != nil {
		return nil, err
	}
	return h.execs.Start(ctx, h.ctx, execs.Tree{Name: name, Pid: r.Pid, Birth: r.Birth, Cgroup: r.Place.Cgroup, Env: env}, req)
}

// Execs returns the commands that are open in this host's workloads.
func (h *Host) Execs() *execs.Set { return h.execs }

// Probe runs probes against a local workload, from inside its namespaces.
func (h *Host) Probe(ctx context.Context, name string, req workerapi.ProbeRequest) (report workerapi.ProbeReport, err error) {
	for _, p := range req.Probes {
		if err := p.Check(); err != nil {
			return report, err
		}
	}
	st, err := h.Get(ctx, name)
	if err != nil {
		return report, err
	}
	all, failed := h.prober(st).Ask(ctx, req, time.Now())
	if ctx.Err() != nil {
		return report, ctx.Err()
	}
	report.Probes = all
	if failed != nil {
		report.Error = failed.Error()
		report.Next = errs.NextOf(failed)
	}
	return report, nil
}

// prober returns the target for probes of the workload with the status st.
func (h *Host) prober(st workload.Status) probe.Tree {
	return probe.Tree{Pid: st.Pid, Address: h.here.Address(st.Spec), Status: func() workload.Status { return h.service(st.Name).Status() }}
}
