package service

import (
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/model/workload"
)

func TestACommandThatEndsAtOnceIsNotReportedAsRunning(t *testing.T) {
	child := exec.CommandContext(t.Context(), "true")
	if err := child.Run(); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		recorded := make(chan struct{})
		time.AfterFunc(3*startGrace, func() { close(recorded) }) // a busy worker
		if endsAtOnce(t.Context(), workload.Status{State: workload.Running, Pid: os.Getpid()}, nil) {
			t.Error("a living tree has ended")
		}
		if !endsAtOnce(t.Context(), workload.Status{State: workload.Running, Pid: child.Process.Pid}, recorded) {
			t.Error("a tree that is gone runs")
		}
	})
}
