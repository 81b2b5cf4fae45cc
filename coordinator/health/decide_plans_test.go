package health

import (
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

func TestTheAdviceForAFailedPlanEndsItsProblem(t *testing.T) {
	for to, want := range map[string]string{"beta": "beta", "removed": "anywhere"} {
		s := source(nil)
		s.Record.Hosts["beta"] = record.Host{Name: "beta"}
		failed := item("w0", "failed", reason.Reason{Code: reason.DoctorRefuses, Command: "look"})
		failed.To = to
		s.Record.Plans["p"] = api.Plan{Spec: api.PlanSpec{Name: "p"}, State: api.PlanFailed, Ended: noon, Items: []api.PlanResult{failed}}
		if got := newFleet(s).Problems; len(got) != 1 || got[0].Command != "look; to try again: drover migrate w0 --to "+want {
			t.Errorf("to %s: %+v", to, got)
		}
	}
}

func TestAFailedPlanAdvisesNoMoveToWhereAServiceIs(t *testing.T) {
	for onFailure, want := range map[string]string{"continue": "", "move-back": "to try again: drover migrate w0 --to beta"} {
		s := source(nil)
		s.Record.Hosts["alpha"], s.Record.Hosts["beta"] = record.Host{Name: "alpha"}, record.Host{Name: "beta"}
		failed := item("w0", "failed", reason.Reason{Code: reason.DoctorRefuses})
		failed.From, failed.To = "beta", "alpha"
		s.Record.Plans["p"] = api.Plan{Spec: api.PlanSpec{Name: "p", OnFailure: onFailure}, State: api.PlanFailed, Ended: noon, Items: []api.PlanResult{failed}}
		got := ""
		for _, p := range newFleet(s).Problems {
			got += p.Command
		}
		if got != want {
			t.Errorf("with %s: got %q, want %q", onFailure, got, want)
		}
	}
}

func TestOnlyTheObstacleOfADrainIsAProblem(t *testing.T) {
	s := source(nil)
	s.Record.Hosts["alpha"] = record.Host{Name: "alpha", Cordoned: true}
	items := []api.PlanResult{item("w0", "skipped", reason.Reason{Code: reason.StaysWithOthers}), item("w0", "skipped", reason.Reason{Code: reason.NoHostFits})}
	spec := api.PlanSpec{Name: "p", Drain: "alpha", DrainTo: []string{"beta"}}
	s.Record.Plans["p"] = api.Plan{Spec: spec, State: api.PlanFailed, Ended: noon, Items: items}
	if got := planProblems(s, s.Record.Plans["p"]); len(got) != 1 || got[0].Command != "to try again: drover migrate w0 --to beta" {
		t.Errorf("got %+v", got)
	}
}
