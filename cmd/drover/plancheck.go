package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/plan"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// checkPlan is drover apply --dry-run for a plan. It asks the doctor about each move, and records nothing.
func (a *app) checkPlan(ctx context.Context, c *cluster, spec api.PlanSpec) error {
	p, err := plan.New(spec, time.Now().UTC())
	if err != nil {
		return err
	}
	hosts, err := c.Hosts(ctx)
	if err != nil {
		return err
	}
	said := time.Now()
	for i := range p.Items {
		item := &p.Items[i]
		if time.Since(said) > sayEvery {
			a.Say("checking move %d of %d", i+1, len(p.Items))
			said = time.Now()
		}
		if item.Reason, err = a.checkMove(ctx, c, hosts, item); err != nil {
			return errs.Wrap(err, "plan %s, move %d", spec.Name, i+1)
		}
		if item.Reason != "" {
			item.State = "skipped"
		}
	}
	return a.Show(render.CheckedPlan(p))
}

// checkMove fills in the hosts of a planned move. It returns why the move would not be made now, or "".
func (a *app) checkMove(ctx context.Context, c *cluster, hosts []api.Host, item *api.PlanResult) (obstacle string, err error) {
	w, err := c.Workload(ctx, item.Workload)
	if err != nil {
		return "", err
	}
	item.From = w.Owner
	switch target := slices.IndexFunc(hosts, func(h api.Host) bool { return h.Name == item.To }); {
	case item.To == plan.Anywhere:
	case target < 0:
		return "", noSuch("host", item.To)
	case item.To == w.Owner:
		return "it is there already", nil
	case hosts[target].Cordoned:
		return fmt.Sprintf("%s is cordoned  → drover uncordon %[1]s", item.To), nil
	}
	req := api.MigrateRequest{Workload: w.Name, To: item.To, Options: item.Options}
	req.Options.Mode = plannedMode(item.Options, w.Spec.Fallback)
	report, err := a.examine(ctx, c, req)
	if err != nil {
		if ctx.Err() != nil || errs.KindOf(err) == errs.Forbidden {
			return "", err
		}
		return render.OneLine(err.Error()), nil
	}
	if item.To = report.Target; report.Cold {
		item.Options.Mode = migration.Cold
	}
	if i := slices.IndexFunc(report.Findings, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }); i >= 0 {
		return render.FindingText(report.Findings[i]), nil
	}
	a.warn(report.Findings)
	return "", nil
}

// plannedMode returns the mode in which the leader makes a plan's move of a workload with that fallback.
func plannedMode(o workerapi.MoveOptions, fallback workload.Fallback) migration.Mode {
	switch {
	case o.Mode == migration.Cold:
	case o.LeavesStopped(), fallback == workload.Stay:
		return migration.Live
	case o.Mode == "" && fallback == workload.MoveCold:
		return migration.Auto
	}
	return o.Mode
}
