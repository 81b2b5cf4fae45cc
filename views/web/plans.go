package web

import (
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/coordinator/maintenances"
)

// matchingPlans returns all plans and maintenances that match the page's query.
func matchingPlans(ctx context.Context, c api.Calls, p *page) ([]api.PlanRow, error) {
	if len(p.Plans) >= p.Matched.Plans {
		return p.Plans, nil
	}
	o, err := c.Overview(ctx, api.OverviewQuery{Rows: p.Matched.Plans, Match: p.Query.Match})
	return o.Plans, err
}

// outermost returns the rows without the plans that the maintenances among them have begun.
func outermost(rows []api.PlanRow) []api.PlanRow {
	isMaintenance := map[string]bool{}
	for _, r := range rows {
		if r.Kind == api.KindMaintenance {
			isMaintenance[r.Name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r api.PlanRow) bool {
		return r.Kind == api.KindPlan && isMaintenance[maintenances.OwnerOf(r.Name)]
	})
}

func readPlans(ctx context.Context, c api.Calls, p *page) (any, error) {
	all, err := matchingPlans(ctx, c, p)
	all = outermost(all)
	return list[api.PlanRow]{len(all), window(p, all)}, err
}

// OpenPlans returns the first few plans that have begun and not ended.
func (p *page) OpenPlans() []api.PlanRow {
	return first(6, slices.DeleteFunc(outermost(p.Plans), func(r api.PlanRow) bool {
		return !r.Ended.IsZero() || r.State == api.PlanScheduled
	}))
}

type planDetail[Item any] struct {
	api.PlanRow
	Rows     []Item
	Total    int // of rows
	Warnings []api.Warning
}

// rowOf returns the row of the plan or maintenance that a page is about. One that is newer than the overview has none.
func rowOf(p *page, kind api.Kind, among []api.PlanRow) (api.PlanRow, bool) {
	i := slices.IndexFunc(among, func(r api.PlanRow) bool { return r.Kind == kind && r.Name == p.Name })
	if i < 0 {
		return api.PlanRow{}, false
	}
	return among[i], true
}

func readPlan(ctx context.Context, c api.Calls, p *page) (any, error) {
	plan, err := c.Plan(ctx, p.Name)
	if err != nil {
		return nil, err
	}
	all, err := matchingPlans(ctx, c, p)
	row, isListed := rowOf(p, api.KindPlan, all)
	if !isListed {
		row = health.PlanRow(plan)
	}
	p.Buttons = planButtons(p, row)
	rank := func(r api.PlanResult) int {
		return slices.Index([]string{"waiting", "skipped", "failed", "moving"}, r.State)
	}
	items := slices.SortedStableFunc(slices.Values(plan.Items), func(a, b api.PlanResult) int { return rank(b) - rank(a) })
	rows := setsIn(ctx, c, p).items(items)
	return planDetail[joined[api.PlanResult]]{row, window(p, rows), len(rows), first(20, plan.Warnings)}, err
}

func planButtons(p *page, row api.PlanRow) []button {
	switch {
	case row.State == api.PlanPaused:
		return p.Offer(api.KindPlan, row.Name, "resume", "cancel")
	case row.Ended.IsZero():
		return p.Offer(api.KindPlan, row.Name, "pause", "cancel")
	case len(row.Drains) != 1 || maintenances.OwnerOf(row.Name) != "":
		return nil
	case row.State == api.PlanDone:
		return p.Offer(api.KindHost, row.Drains[0], "return")
	}
	return p.Offer(api.KindHost, row.Drains[0], "drain", "return")
}

type maintenanceDetail struct {
	planDetail[api.MaintainedHost]
	Spec  api.MaintenanceSpec
	Plans []api.PlanRow // those of its drains and returns that had something to move
}

func readMaintenance(ctx context.Context, c api.Calls, p *page) (any, error) {
	m, err := findMaintenance(ctx, c, p.Name)
	if err != nil {
		return nil, err
	}
	all, err := matchingPlans(ctx, c, p)
	row, isListed := rowOf(p, api.KindMaintenance, all)
	if !isListed {
		row = health.MaintenanceRow(m, p.Time)
	}
	switch row.State {
	case api.PlanRunning:
		p.Buttons = p.Offer(api.KindMaintenance, p.Name, "pause-maintenance", "cancel-maintenance")
	case api.PlanPaused, api.PlanFailed:
		p.Buttons = p.Offer(api.KindMaintenance, p.Name, "resume-maintenance", "cancel-maintenance")
	}
	for _, b := range p.Offer(api.KindCluster, "hosts", "maintain") {
		if row.State == api.PlanFailed || row.State == api.PlanCancelled {
			p.Buttons = append(p.Buttons, button{b.Path + "?like=" + p.Name, "Plan anew"})
		}
	}
	plans := slices.DeleteFunc(slices.Clone(all), func(r api.PlanRow) bool { return maintenances.OwnerOf(r.Name) != p.Name || r.Items == 0 })
	hosts := planDetail[api.MaintainedHost]{row, window(p, m.Hosts), len(m.Hosts), first(20, m.Warnings)}
	return maintenanceDetail{hosts, m.Spec, first(20, plans)}, err
}
