package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func (f *fake) Health(ctx context.Context) (api.Health, error) { return f.Mute(ctx, api.MuteRequest{}) }

func (f *fake) Mute(_ context.Context, req api.MuteRequest) (api.Health, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := []api.Problem{
		{Subject: api.Subject{Kind: api.KindHost, Name: "delta"}, Severity: api.HealthError, Reason: f.hosts["delta"].Reasons[0]},
	}
	now := time.Now()
	mute := record.Mute{Mute: api.Mute{By: "me", Until: now.Add(req.For)}, Extent: health.Extent(all, req.Code)}
	return health.Summarize(all, map[string]record.Mute{req.Code: mute}, now), nil
}

func (f *fake) Explain(_ context.Context, name string) (api.Explanation, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name = name[strings.IndexByte(name, '/')+1:]
	w, h := f.workloads[name], f.hosts[name]
	e := api.Explanation{Subject: api.Subject{Kind: api.KindWorkload, Name: name}, State: string(w.Status.State) + h.State}
	if h.Name != "" {
		e.Kind = api.KindHost
	} else if w.Name == "" {
		return e, errs.New(errs.NotFound, "nothing is called %q", name)
	}
	for _, r := range slices.Concat(w.Reasons, h.Reasons) {
		e.Causes = append(e.Causes, api.Cause{Subject: e.Subject, Reason: r})
	}
	return e, nil
}

// Overview has 300 workloads besides web, and one row of each other kind.
func (f *fake) Overview(ctx context.Context, q api.OverviewQuery) (o api.Overview, err error) {
	o.Time = time.Now()
	o.Cluster, _ = f.Cluster(ctx)
	o.Health, _ = f.Health(ctx)
	o.Hosts = []api.HostRow{{Name: "alpha", State: "up", CPUs: 4, MemoryFree: 6e9, Workloads: 301}}
	o.Moves = []api.MoveRow{{
		ID: "web-1", Workload: "web", Source: "alpha", Target: "beta", Phase: migration.Released, Began: o.Time,
		Downtime: api.NewDowntime(0, 80*time.Millisecond, 72*time.Millisecond),
		Reasons:  []reason.Reason{{Code: reason.WaitsForProbation}},
	}}
	o.Plans = []api.PlanRow{
		{Name: "drain-alpha", Kind: api.KindPlan, State: api.PlanRunning, Items: 9, Done: 4, Ends: o.Time.Add(3 * time.Minute)},
	}
	o.Workloads = []api.WorkloadRow{
		{Name: "web", Host: "alpha", State: workload.Running, Every: time.Minute, Point: o.Time.Add(-12 * time.Second)},
	}
	for i := range 300 {
		o.Workloads = append(o.Workloads, api.WorkloadRow{Name: fmt.Sprintf("job-%059d", i), Host: "alpha"})
	}
	o.Workloads = slices.DeleteFunc(o.Workloads, func(w api.WorkloadRow) bool { return !strings.Contains(w.Name, q.Match) })
	if q.About.Name != "" {
		o.Details = &api.Details{Members: []api.WorkloadRow{{Name: q.About.Name}}}
	}
	o.Matched = api.RowCounts{Hosts: 1, Moves: 1, Plans: 1, Workloads: len(o.Workloads)}
	if q.Rows != api.AllRows {
		o.Workloads = o.Workloads[:min(len(o.Workloads), max(q.Rows, api.DefaultRows))]
	}
	return o, nil
}
