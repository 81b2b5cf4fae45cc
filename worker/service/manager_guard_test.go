package service

import (
	"testing"

	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

func TestAServiceIsKeptFromStartingAsItsRecordSays(t *testing.T) {
	unit, box := supervisor.Systemd("db"), supervisor.Service{Manager: workload.Podman, Name: "f00"}
	type want struct{ disarmed, pinned, idle, blocked bool }
	for what, c := range map[string]struct {
		state   workload.State
		boot    string
		service records.Service
		want    want
	}{
		"it runs here":           {workload.Running, "now", records.Service{Service: unit}, want{}},
		"it is protected":        {workload.Running, "now", records.Service{Service: box, Pinned: true}, want{pinned: true}},
		"it has left":            {records.Gone, "", records.Service{Service: unit, Disarmed: true, Pinned: true}, want{disarmed: true, idle: true}},
		"it arrives":             {records.Reserved, "now", records.Service{Service: box, Disarmed: true, Arrives: true, Pinned: true}, want{disarmed: true}},
		"it is being rearmed":    {workload.Running, "now", records.Service{Service: unit, Disarmed: true, Returns: true}, want{}},
		"it was stopped":         {workload.Exited, "now", records.Service{Service: box, Disarmed: true, Ends: true}, want{disarmed: true, idle: true, blocked: true}},
		"it is fenced":           {workload.Fenced, "now", records.Service{Service: box, Disarmed: true}, want{disarmed: true, blocked: true}},
		"it has crashed":         {workload.Exited, "now", records.Service{Service: box, Pinned: true}, want{pinned: true}},
		"its owner is not known": {workload.Lost, "before", records.Service{Service: box, Pinned: true}, want{pinned: true, idle: true, blocked: true}},
	} {
		r := restraintOf(records.Record{State: c.state, Boot: c.boot, Service: c.service}, "now")
		if got := (want{r.Disarmed, r.Pinned, r.Idle, r.blocked}); got != c.want {
			t.Errorf("%s: %+v, want %+v", what, got, c.want)
		}
	}
}

func TestAUnitThatAnotherWorkloadHasIsNotGuardedForTheOneThatLeft(t *testing.T) {
	left := records.Record{State: records.Gone, Service: records.Service{Service: supervisor.Systemd("db"), Disarmed: true}}
	same := records.Record{State: workload.Running, Service: records.Service{Service: supervisor.Systemd("db")}}
	other := records.Record{State: workload.Running, Service: records.Service{Service: supervisor.Systemd("web")}}
	if _, has := successor(left, []records.Record{left, left, other}); has {
		t.Error("another unit counts as its successor")
	}
	if _, has := successor(left, []records.Record{left, same}); !has {
		t.Error("the unit would be disarmed under the workload that has it now")
	}
}
