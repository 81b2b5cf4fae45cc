package service

import (
	"testing"

	"drover/internal/model/reason"
	"drover/worker/driver/container/compose"
	"drover/worker/driver/container/manager"
	"drover/worker/records"
)

func TestOnlyAServiceThatShouldRunIsAProblem(t *testing.T) {
	var member records.Record
	member.Spec.Name = "db"
	stopped, exited := member, compose.Container{State: "exited"}
	stopped.Stopping = records.ByOrder
	if (service{Container: exited, record: stopped}).isDone() {
		t.Error("a service that drover has stopped counts as a one-shot, and would not be started with its set")
	}
	for code, all := range map[string][]service{
		"": {
			{Container: compose.Container{State: "running", Health: "starting"}},
			{Container: compose.Container{State: "created"}},
			{Container: exited, record: member},
			{Container: exited, record: member, isOneShot: true, endedWithDaemon: true},
			{Container: exited, ended: manager.Container{ExitCode: 137, StoppedByUser: true}},
			{record: member, isDropped: true},
			{record: stopped},
		},
		reason.ServiceDown: {
			{Container: compose.Container{State: "running", Health: "unhealthy"}},
			{Container: compose.Container{State: "restarting"}, loops: true},
			{Container: exited, record: member, ended: manager.Container{StartError: "Address already in use"}},
			{Container: exited, record: member, endedWithDaemon: true},
			{Container: exited, isOneShot: true, ended: manager.Container{ExitCode: 1}},
		},
		reason.ServiceStopped: {{record: member}, {Container: exited, record: member, ended: manager.Container{StoppedByUser: true}}},
	} {
		for i, s := range all {
			if got := s.problem(); got.Code != code {
				t.Errorf("service %d has the problem %+v, want %q", i, got, code)
			}
		}
	}
}
