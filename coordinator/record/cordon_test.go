package record

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
)

func TestTheHintAboutACordonFitsWhoSetIt(t *testing.T) {
	for _, c := range []struct {
		by    CordonFor
		state api.PlanState
		step  api.HostStep
		want  string
	}{
		{ForNothing, api.PlanRunning, api.StepWaiting, "drover uncordon alpha"},
		{ForNothing, api.PlanRunning, api.StepRebooting, "wait until it is back: drover watch m"},
		{ForDrain, api.PlanRunning, api.StepWaiting, "wait until it is back"},
		{ForDrain, api.PlanRunning, api.StepDraining, "wait until it is back"},
		{ForCommand, api.PlanFailed, api.StepFailed, "drover explain maintenance/m"},
		{ForCommand, api.PlanRunning, api.StepSkipped, "drover uncordon alpha"},
		{ForShutdown, api.PlanRunning, api.StepDone, "boot it"},
	} {
		s := New()
		s.Hosts["alpha"] = Host{Name: "alpha", Cordoned: true, CordonFor: c.by}
		s.Maintenances = []api.Maintenance{{
			Spec: api.MaintenanceSpec{Name: "m"}, State: c.state, Hosts: []api.MaintainedHost{{Name: "alpha", Step: c.step}},
		}}
		next := errs.NextOf(s.RefuseCordoned("alpha"))
		if !strings.HasPrefix(next, c.want) || s.WhyCordoned(s.Hosts["alpha"]).Code != reason.HostCordoned {
			t.Errorf("%+v: %s", c, next)
		}
	}
}
