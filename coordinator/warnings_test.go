package coordinator

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestDrainsAndMaintenancesShowTheDoctorsWarnings(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		warning := workerapi.Finding{Check: "configuration", Host: "beta", Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: "other settings"}
		c.addHost("alpha")
		c.addHost("beta").findings = []workerapi.Finding{{Check: "cpu", Verdict: workerapi.Go}, warning}
		c.run("redis", "alpha")
		dry := must(c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", DryRun: true}))(t)
		must(c.any().Maintain(t.Context(), reboots("alpha"), false))(t)
		plan := c.maintained(isDone).Plan
		for what, got := range map[string][]api.Warning{
			"the dry run": dry.Warnings, "the plan": must(c.any().Plan(t.Context(), plan))(t).Warnings,
			"the maintenance": must(c.any().Maintenances(t.Context()))(t)[0].Warnings,
		} {
			if !slices.Equal(got, []api.Warning{{Workload: "redis", Finding: warning}}) {
				t.Errorf("%s has the warnings %+v", what, got)
			}
		}
	})
}
