package programs

import (
	"testing"

	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

func TestAWorkloadOutlivesTheCrashOfAWorkerThatSystemdStartsAgain(t *testing.T) {
	bed := hosttest.Bed(t)
	c, err := cluster.New(t.Context(), bed, cluster.Options{
		Drover: program(t, "drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha"}, Systemd: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	alpha := c.Workers[0]
	if _, err := c.Drover(t.Context(), "run", "sleeper", "--host", "alpha", "--", "sleep", "100000"); err != nil {
		t.Fatal(err)
	}
	show := func(property string) string {
		return hosttest.Run(t, alpha.Host, "systemctl", "show", "drover-worker", "-P", property)
	}
	sleeper := hosttest.Run(t, alpha.Host, "pgrep", "-x", "sleep")
	hosttest.Run(t, alpha.Host, "kill", "-9", show("MainPID"))
	hosttest.Eventually(t, "systemd has started the worker again", func() bool { return show("NRestarts") == "1" && show("ActiveState") == "active" })
	if now := hosttest.Run(t, alpha.Host, "pgrep", "-x", "sleep"); now != sleeper {
		t.Errorf("the workload was process %s and is %s", sleeper, now)
	}
	if _, err := c.Drover(t.Context(), "stop", "sleeper", "--signal", "KILL"); err != nil {
		t.Errorf("the new worker does not have the workload: %v", err)
	}
	if w, err := c.Workload(t.Context(), "sleeper"); err != nil || w.Status.State != workload.Exited {
		t.Errorf("after its stop it is %s, %v", w.Status.State, err)
	}
}
