package programs

import (
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func workloadOutlivesItsWorkersCrash(t *testing.T, s *fixture.Cluster) {
	alpha := s.Alpha
	s.Do(t, "run", "sleeper", "--host", "alpha", "--", "sleep", "100000")
	show := func(property string) string {
		return hosttest.Run(t, alpha.Host, "systemctl", "show", "drover-worker", "-P", property)
	}
	sleeper := hosttest.Run(t, alpha.Host, "pgrep", "-xf", "sleep 100000")
	hosttest.Run(t, alpha.Host, "kill", "-9", show("MainPID"))
	hosttest.Eventually(t, "systemd has started the worker again", func() bool { return show("NRestarts") == "1" && show("ActiveState") == "active" })
	if now := hosttest.Run(t, alpha.Host, "pgrep", "-xf", "sleep 100000"); now != sleeper {
		t.Errorf("the workload was process %s and is %s", sleeper, now)
	}
	s.Do(t, "stop", "sleeper", "--signal", "KILL")
	if w := s.Workload(t, "sleeper"); w.Status.State != workload.Exited {
		t.Errorf("after its stop it is %s", w.Status.State)
	}
	s.Do(t, "rm", "sleeper")
}
