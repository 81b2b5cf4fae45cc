package main

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
)

func (*fake) Groups(context.Context) ([]api.WorkloadGroup, error) { return []api.WorkloadGroup{}, nil }

func (*fake) SetGroup(_ context.Context, c api.GroupChange) (api.WorkloadGroup, error) {
	g := api.WorkloadGroup{Name: c.Name}
	if c.Apart != nil {
		g.Apart = *c.Apart
	}
	if c.Moving != nil {
		g.Moving = *c.Moving
	}
	for _, name := range c.Add {
		g.Members = append(g.Members, api.Grouped{Workload: name, Host: "alpha"})
	}
	return g, nil
}

func (*fake) LimitPlans(_ context.Context, l api.PlanLimit) (api.PlanLimit, error) { return l, nil }

func (*fake) CheckStop(_ context.Context, req api.StopCheck) (api.StopReport, error) {
	if slices.Contains(req.Hosts, "alpha") {
		return api.StopReport{Hosts: req.Hosts, Reasons: []reason.Reason{reason.New(reason.HostInUse, "web would end with alpha")}}, nil
	}
	return api.StopReport{Hosts: req.Hosts, OK: true}, nil
}

func (*fake) Return(_ context.Context, req api.ReturnRequest) (api.DrainReport, error) {
	r := api.DrainReport{Host: req.Hosts[0], Also: req.Hosts[1:]}
	if r.Host == "gamma" {
		r.Items = []api.PlanResult{
			{PlanItem: api.PlanItem{Workload: "web", To: "gamma"}, From: "alpha", State: "waiting"},
			{PlanItem: api.PlanItem{Workload: "slow"}, State: "skipped", Reasons: []reason.Reason{reason.New(reason.GroupNotApart, "slow stays")}},
		}
		r.Forecast = &api.PlanForecast{Moves: 1, Bytes: 1e9, Takes: 11 * time.Second, Bound: "the link from alpha", Assumed: 125e6, Pause: time.Second, PauseOf: "web"}
	}
	return r, nil
}
