package operation

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/errs"
)

func checkDrill(ctx context.Context, j *job) error {
	req, err := j.drillRequest(ctx)
	if err == nil {
		err = req.Check()
	}
	switch {
	case err != nil:
		return err
	case req.Host != "":
		j.actOn(api.Subject{Kind: api.KindHost, Name: req.Host})
	case len(req.Workloads) == 1:
		w, err := j.calls.Workload(ctx, req.Workloads[0])
		j.actOn(subjectWithSet(w, false))
		return err
	default:
		j.actOn(several(len(req.Workloads) + len(api.Members(req.Groups))))
	}
	return nil
}

// drillRequest returns the request's drill, which is of its target if it has one.
func (j *job) drillRequest(ctx context.Context) (api.DrillRequest, error) {
	req := j.req.Drill
	if j.req.Target == "" {
		return req, nil
	}
	w, err := FindMember(ctx, j.calls, j.req.Target, false)
	req.Workloads = []string{w.Name}
	return req, err
}

// drill begins anew under a later leader, because the hosts remove a drill's copies when they lose its order.
func drill(ctx context.Context, j *job) error {
	req, err := j.drillRequest(ctx)
	if err != nil {
		return err
	}
	var id string
	states := map[string]api.DrillState{}
	err = j.step(ctx, func() error {
		return j.calls.Drill(ctx, req, func(p api.DrillProgress) error {
			id = p.Drill
			states[p.Workload] = p.State
			j.report(api.Report{Name: p.Workload, Drill: &p, Passing: !p.State.Ended()})
			return nil
		})
	})
	failed := 0
	for _, state := range states {
		if state != api.DrillPassed && state != api.DrillSkipped {
			failed++
		}
	}
	switch {
	case err != nil && ctx.Err() != nil:
		return errs.New(errs.Failed, "interrupted: the hosts remove what the drill has made, and the services run on")
	case err == nil && failed > 0:
		return errs.New(errs.Failed, "%d of %s did not pass", failed, services(len(states))).WithNext("drover show drill/%s", id)
	}
	return err
}
