package viewstest

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// Workloads implements api.Calls.
func (f *Fleet) Workloads(context.Context) (all []api.Workload, _ error) {
	for i, row := range f.All.Workloads {
		w := api.Workload{Name: row.Name, Owner: row.Host, Status: workload.Status{State: row.State, End: row.End}}
		if row.Every > 0 {
			w.Protection, w.Newest = &api.Protection{Every: row.Every}, &api.NewestPoint{Time: row.Point}
		}
		if i >= shopFrom && i < shopTo {
			w.Labels = map[string]string{api.SetLabel: shop}
		}
		all = append(all, w)
	}
	return all, nil
}

// Operations implements api.Calls. It has one that runs, and one that has failed.
func (f *Fleet) Operations(context.Context) ([]api.Operation, error) {
	now := f.All.Time
	failure := &api.Failure{Error: f.text, Kind: errs.Failed.String(), Next: "mend it, and see `drover show redis-6`"}
	recovered := &api.Recovered{
		Workload: api.Workload{Name: "postgres-0", Owner: "node-2", Status: workload.Status{Notes: []string{"what was in /var/lib/db is set aside"}}},
		Recovery: api.Recovery{Point: now.Add(-time.Hour)}, With: []string{"nginx-2"},
	}
	return []api.Operation{{
		ID: "op-2", Verb: api.VerbRestart, On: api.Subject{Kind: api.KindSet, Name: shop}, State: api.OperationRunning, By: ada,
		Began: now.Add(-4 * time.Second), Reports: []api.Report{{Note: "stopping nginx-17", Passing: true}},
	}, {
		ID: "op-1", Verb: api.VerbRecover, On: api.Subject{Kind: api.KindHost, Name: "node-0"}, State: api.OperationFailed, By: ada,
		Began: now.Add(-2 * time.Minute), Ended: now.Add(-100 * time.Second), Failure: failure,
		Reports: []api.Report{{Name: "postgres-0", Recovered: recovered}, {Name: "redis-6", Failure: failure}},
	}}, nil
}

// Operation implements api.Calls.
func (f *Fleet) Operation(ctx context.Context, id string) (api.Operation, error) {
	all, _ := f.Operations(ctx)
	if i := slices.IndexFunc(all, func(o api.Operation) bool { return o.ID == id }); i >= 0 {
		return all[i], nil
	}
	return api.Operation{}, errs.New(errs.NotFound, "no operation is called %q", id)
}

// CheckRecover implements api.Calls.
func (f *Fleet) CheckRecover(_ context.Context, req api.RecoverCheck) (all []api.RecoverForecast, _ error) {
	for _, name := range req.Workloads {
		all = append(all, api.RecoverForecast{Workload: name, To: "node-2", Point: f.All.Time.Add(-time.Minute)})
	}
	return all, nil
}

// Drain implements api.Calls. It answers as to a dry run, in which one workload cannot move, and holds another back unless
// the request splits them.
func (f *Fleet) Drain(_ context.Context, req api.DrainRequest) (api.DrainReport, error) {
	why := reason.New(reason.NoHostFits, "no host can take it: %s", f.text).WithCommand("drover doctor billing-13 --to HOST")
	stuck := api.PlanResult{PlanItem: api.PlanItem{Workload: "billing-13"}, From: req.Host, State: "skipped", Reasons: []reason.Reason{why}}
	other := api.PlanResult{PlanItem: api.PlanItem{Workload: "postgres-10", To: "node-2"}, From: req.Host, State: "waiting"}
	if !req.Split {
		other.To, other.State = "", "skipped"
		other.Reasons = []reason.Reason{reason.New(reason.StaysWithOthers, "it may serve billing-13, which cannot go")}
	}
	return api.DrainReport{Host: req.Host, Items: []api.PlanResult{stuck, other}}, nil
}

// Return implements api.Calls. It answers as to a dry run.
func (f *Fleet) Return(_ context.Context, req api.ReturnRequest) (api.DrainReport, error) {
	item := api.PlanResult{PlanItem: api.PlanItem{Workload: "search-24", To: req.Hosts[0]}, From: "node-2", State: "waiting"}
	return api.DrainReport{Host: req.Hosts[0], Items: []api.PlanResult{item}}, nil
}
