package plans

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/transfer/link"
)

// ScheduleDrill puts a plan into the record that drills at each tick.
func (ps *Plans) ScheduleDrill(ctx context.Context, name, cron string, req api.DrillRequest) (api.Plan, error) {
	spec := api.PlanSpec{Name: name, Cron: cron, Drill: &req}
	if err := Validate(spec); err != nil {
		return api.Plan{}, err
	}
	if _, err := ps.drills.ToDrill(req); err != nil {
		return api.Plan{}, err
	}
	return ps.put(ctx, spec)
}

// drill runs a plan's drill, unless it is already running, and records the result. Cancelling the plan ends the drill
// at once. If the leader dies, the next leader repeats the drill. The plan fails once its author is no longer an
// operator, because its probes run commands.
func (p *planner) drill(ctx context.Context, name string) {
	release, free := p.drilling.Take(name)
	if !free {
		return
	}
	defer release()
	pl, err := p.Plan(ctx, name)
	if err != nil || pl.State != api.PlanRunning { // another drill has just ended
		return
	}
	if err := node.StillEntitled(p.node, pl.By, api.NeedOperator); err != nil {
		why := api.PlanResult{State: string(api.DrillFailed), Reason: err.Error() + "; an operator can schedule it again"}
		if err := p.do(ctx, pl, SetState{From: pl.State, To: api.PlanFailed, Items: []api.PlanResult{why}}); err != nil {
			p.node.Log.Info("could not end a former operator's plan", "plan", name, "error", err)
		}
		return
	}
	ctx, cancel := context.WithCancel(link.WithPeer(ctx, caller(pl)))
	defer cancel()
	go func() {
		defer cancel()
		p.awaitCalledOff(ctx, pl)
	}()
	last := map[string]api.PlanResult{}
	err = p.drills.ForPlan(ctx, name, *pl.Spec.Drill, func(r api.DrillProgress) error {
		item := api.PlanItem{Workload: r.Workload, To: r.Host}
		last[r.Workload] = api.PlanResult{PlanItem: item, State: string(r.State), Reason: r.Error}
		return nil
	})
	if ctx.Err() != nil || err != nil && errs.KindOf(err) == errs.Unavailable { // it is tried again
		return
	}
	if err != nil {
		last[""] = api.PlanResult{State: string(api.DrillFailed), Reason: err.Error()}
	}
	now, err := p.Plan(ctx, name)
	if err != nil || record.PlanEnded(now.State) {
		return
	}
	set, err := drilled(now, node.Sorted(last), time.Now().UTC())
	if err == nil {
		err = p.do(ctx, now, set)
	}
	if err != nil {
		p.node.Log.Info("could not record the result of a plan's drill", "plan", name, "error", err)
	}
}

// awaitCalledOff returns when a plan has ended or its author is no longer an operator, or when ctx is done.
func (p *planner) awaitCalledOff(ctx context.Context, pl api.Plan) {
	for ctx.Err() == nil {
		changed, ended := p.node.Changed(), false
		p.node.Read(func(s *record.State) { ended = record.PlanEnded(s.Plans[pl.Spec.Name].State) })
		if ended || node.StillEntitled(p.node, pl.By, api.NeedOperator) != nil {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
