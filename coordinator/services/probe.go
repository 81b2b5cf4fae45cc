package services

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Probe runs probes against a workload on its host.
func (l *Services) Probe(ctx context.Context, name string, p api.Probing) (report workerapi.ProbeReport, err error) {
	if err := p.Check(); err != nil {
		return report, err
	}
	w, err := l.node.Workload(name)
	if err != nil {
		return report, err
	}
	host, err := l.fleet.Awake(w.Owner)
	if err != nil {
		return report, err
	}
	p = ProbingOf(w, p)
	if len(p.Probes) == 0 {
		state, err := l.fleet.StateOn(ctx, w.Owner, name)
		if err == nil && state != workload.Running && state != workload.Migrating {
			report.Error, report.Next = name+" is "+string(state)+" on "+w.Owner, "drover show "+name
		}
		return report, err
	}
	return host.Probe(ctx, name, workerapi.ProbeRequest{Probes: p.Probes, Within: p.Within})
}

// ProbingOf returns the probes for a workload: the requested ones, or else those of its protection.
func ProbingOf(w record.Workload, asked api.Probing) api.Probing {
	if len(asked.Probes) == 0 && w.Protection != nil {
		asked.Probes = w.Protection.Probes
		if asked.Within == 0 {
			asked.Within = w.Protection.Within
		}
	}
	return asked
}
