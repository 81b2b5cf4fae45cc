package main

import (
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

var planExits = exits{
	errs.NotFound: "there is no such plan",
	errs.Conflict: "the current state does not allow this",
}

var (
	pagePlanPause = page{
		use: "pause PLAN", short: "pause a plan", exits: planExits,
		long:    `Starts no further move. Moves in progress finish.`,
		example: `drover plan pause friday`,
	}
	pagePlanResume = page{
		use: "resume PLAN", short: "resume a paused plan", exits: planExits,
		long:    `Resumes a paused plan.`,
		example: `drover plan resume friday`,
	}
	pagePlanCancel = page{
		use: "cancel PLAN", short: "cancel a plan", exits: planExits,
		long:    `Cancels a plan and its schedule. Pending moves are dropped, and moves without a verdict are rolled back. Services that have moved stay on their new hosts.`,
		example: `drover plan cancel friday`,
	}
)

func (a *app) cmdPlan() *cobra.Command {
	family := &cobra.Command{
		Use: "plan", Short: "pause, resume, cancel or limit plans",
		Long: "See also drover list plans, drover show NAME and drover watch NAME.",
	}
	family.AddCommand(
		a.cmdPlanLimit(),
		a.steering(pagePlanPause, api.PlanPaused),
		a.steering(pagePlanResume, api.PlanRunning),
		a.steering(pagePlanCancel, api.PlanCancelled),
	)
	return family
}

func (a *app) steering(p page, to api.PlanState) *cobra.Command {
	return a.command(p, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		plan, err := c.SteerPlan(ctx, name, to)
		if err != nil {
			return err
		}
		return a.Show(render.Plan(plan))
	}))
}
