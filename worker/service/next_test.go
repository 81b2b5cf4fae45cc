package service

import (
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
)

func TestAHostThatHasLostAWorkloadDoesNotRestartIt(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha, before := sites[0], snapshotOf(t, bed)
	start := func(name string) (kill func()) {
		spec := sleeper(name)
		spec.Restart, spec.Command[0] = workload.Always, "/root/sleep"
		alpha.sh("cp /usr/bin/sleep /root/sleep")
		group := alpha.do(step{Do: "start", Spec: spec, Epoch: 1}).Status.Cgroup
		return func() { alpha.sh("rm /root/sleep; echo 1 > " + group + "/cgroup.kill") } // every restart fails
	}
	ended := func(name string) (s workload.Status) {
		hosttest.Eventually(t, name+" has ended", func() bool {
			s = alpha.do(step{Do: "await-exit", Name: name}).Status
			return s.State == workload.Exited
		})
		return s
	}

	kill := start("fenced")
	alpha.do(step{Do: "superseded", Name: "fenced", Epoch: 2})
	if kill(); ended("fenced").End.Armed {
		t.Error("a fenced tree that has died may be started again")
	}

	start("behind")()
	if end := ended("behind").End; !end.Armed || !end.Restarting || end.Cause != workload.Crashed {
		t.Errorf("on its owner it has ended as %+v", end)
	}
	if s := alpha.do(step{Do: "withdraw", Name: "behind", Epoch: 3}).Status; s.End.Armed || s.End.Restarting {
		t.Errorf("it has missed an epoch, and may be started again: %+v", s.End)
	}
	for _, name := range []string{"fenced", "behind"} {
		alpha.do(step{Do: "rm", Name: name})
	}
	nothingLeft(t, bed, before)
}
