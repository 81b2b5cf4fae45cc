package record

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/protocol"
)

func TestTheAuditTrailHasEffectsOnlyInThePresentFormat(t *testing.T) {
	for level, want := range map[int]api.Effect{protocol.Previous: "", protocol.Current: api.EffectOff} {
		b := settled(t).do(Format{To: level}).join("n").do(HostCordon{Name: "n"})
		if got := b.Audit[len(b.Audit)-1].Effect; got != want {
			t.Errorf("at level %d it is %q", level, got)
		}
	}
}

func TestTheAuditTrailSaysHowAMaintenanceGoesOn(t *testing.T) {
	failed := api.Maintenance{State: api.PlanFailed, Hosts: []api.MaintainedHost{{Step: api.StepFailed, Order: "m-1"}}}
	for want, host := range map[api.Effect]api.MaintainedHost{
		api.EffectResumed:  {Step: api.StepRunning, Order: "m-1"},
		api.EffectRepeated: {Step: api.StepWaiting, Ran: true},
		api.EffectSkipped:  {Step: api.StepSkipped, Order: "m-1"},
	} {
		step := MaintenanceStep{State: api.PlanRunning, Hosts: map[int]api.MaintainedHost{0: host}}
		if got := maintenanceEffect(failed, step); got != want {
			t.Errorf("%+v: got %q, want %q", host, got, want)
		}
	}
}
