package projects

import (
	"testing"

	"drover/internal/model/reason"
	"drover/worker/internal/container"
	"drover/worker/internal/container/project"
	"drover/worker/internal/state/records"
)

func TestOnlyAServiceThatShouldRunIsAProblem(t *testing.T) {
	var member records.Record
	member.Spec.Name = "db"
	stopped, exited := member, project.Container{State: "exited"}
	stopped.Stopping = records.ByOrder
	if (service{Container: exited, record: stopped}).isDone() {
		t.Error("a service that drover has stopped counts as a one-shot, and would not be started with its set")
	}
	for code, all := range map[string][]service{
		"": {
			{Container: project.Container{State: "running", Health: "starting"}},
			{Container: project.Container{State: "created"}},
			{Container: exited, record: member},
			{Container: exited, record: member, isOneShot: true, endedWithDaemon: true},
			{Container: exited, ended: container.Container{ExitCode: 137, StoppedByUser: true}},
			{record: member, isDropped: true},
			{record: stopped},
		},
		reason.ServiceDown: {
			{Container: project.Container{State: "running", Health: "unhealthy"}},
			{Container: project.Container{State: "restarting"}, loops: true},
			{Container: exited, record: member, ended: container.Container{StartError: "Address already in use"}},
			{Container: exited, record: member, endedWithDaemon: true},
			{Container: exited, isOneShot: true, ended: container.Container{ExitCode: 1}},
		},
		reason.ServiceStopped: {{record: member}, {Container: exited, record: member, ended: container.Container{StoppedByUser: true}}},
	} {
		for i, s := range all {
			if got := s.problem(); got.Code != code {
				t.Errorf("service %d has the problem %+v, want %q", i, got, code)
			}
		}
	}
}
