package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// followPlan shows a plan until its end.
func (a *app) followPlan(ctx context.Context, c *cluster, name string) error {
	var last render.FollowedPlan
	if !a.json && !a.verbose {
		last.Sets = setsByMember(ctx, c)
	}
	said := warned{}
	err := a.watcher(c).WatchPlan(ctx, name, func(p api.Plan) error {
		last.Plan = p
		last.Warnings = said.sayNew(a, last.Warnings)
		return a.Update(last.Progress())
	})
	if ctx.Err() != nil {
		return errs.New(errs.Failed, "stopped watching: plan %s goes on in the cluster", name).WithNext("drover watch %s", name)
	}
	if err != nil {
		return err
	}
	if !a.json {
		last.Moves = finishedMoves(ctx, c, last.Plan)
	}
	if err := a.Conclude(last); err != nil {
		return err
	}
	return planOutcome(last.Plan)
}

// planOutcome returns nil if a plan moved everything or was cancelled on request, and an error otherwise.
func planOutcome(p api.Plan) error {
	left := 0
	for _, item := range p.Items {
		if item.State != "moved" {
			left++
		}
	}
	if p.State != api.PlanFailed {
		return nil
	}
	if why := reason.Find(p.Reasons, reason.HostSilent); why.Code != "" {
		return errs.New(errs.Unavailable, "%s is not known to be empty: %s", strings.Join(p.Spec.Drained(), ", "), why.Text).WithNext("%s", why.Command)
	}
	next := "drover show plan/" + p.Spec.Name + " says why"
	if p.Spec.OnFailure != "move-back" && slices.ContainsFunc(p.Items, plans.HeldByParty) {
		next += "; " + plans.SplitAdvice
	}
	return errs.New(errs.Failed, "plan %s has ended and %s of %d did not happen", p.Spec.Name, render.Plural(left, "move"), len(p.Items)).
		WithNext("%s", next)
}

// extrasWithin limits the wait for what a plan's text can do without.
const extrasWithin = 5 * time.Second

// setsByMember returns the set of each workload that is in one, or nothing if the cluster does not tell.
func setsByMember(ctx context.Context, c *cluster) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, extrasWithin)
	defer cancel()
	all, _ := c.Workloads(ctx)
	sets := map[string]string{}
	for _, w := range all {
		if set := w.SetName(); set != "" {
			sets[w.Name] = set
		}
	}
	return sets
}

// finishedMoves returns the migrations by which a plan has moved workloads, as far as the cluster tells.
func finishedMoves(ctx context.Context, c *cluster, p api.Plan) map[migration.ID]api.Migration {
	ctx, cancel := context.WithTimeout(ctx, extrasWithin)
	defer cancel()
	all := map[migration.ID]api.Migration{}
	for _, item := range p.Items {
		if item.State != "moved" || item.Migration == "" {
			continue
		}
		if m, err := c.Migration(ctx, item.Migration); err == nil {
			all[m.ID] = m
		} else if errs.KindOf(err) != errs.NotFound {
			break
		}
	}
	return all
}
