package coordinator

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// withStaying has a workload on each host that cannot move and stays, in a group that moves one at a time.
func (c *cluster) withStaying(hosts ...string) {
	group := api.GroupChange{Name: "db", Moving: new(1)}
	for _, host := range hosts {
		h := c.addHost(host)
		spec := workload.Spec{Name: "of-" + host, Kind: workload.Run, Command: []string{"db"}, Fallback: workload.Stay}
		must(c.any().Run(c.t.Context(), api.RunRequest{Spec: spec, Host: host}))(c.t)
		c.change(func() { h.objects = []workerapi.Finding{{Check: "descriptors", Verdict: workerapi.NoGo}} })
		group.Add = append(group.Add, spec.Name)
	}
	c.addHost("spare")
	must(c.any().SetGroup(c.t.Context(), group))(c.t)
}

// startsAgain has a host start its workload that has stayed.
func (c *cluster) startsAgain(host string) {
	c.change(func() {
		c.world.hosts[host].trees["of-"+host].state = workload.Running
		c.world.run("of-"+host, host)
	})
}

// maintenanceWaits returns a maintenance once it waits for that reason.
func (c *cluster) maintenanceWaits(name, code string) (m api.Maintenance) {
	c.t.Helper()
	c.waitFor(name+": "+code, func() bool {
		m = must(api.FindMaintenance(must(c.any().Maintenances(c.t.Context()))(c.t), name))(c.t)
		return reason.Find(m.Reasons, code).Code != ""
	})
	return m
}

func TestAMaintenanceWaitsForTheWorkloadsThatStay(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withStaying("alpha", "beta")
		spec := reboots("alpha", "beta")
		spec.AtOnce, spec.Timeout = 2, 20*time.Second
		if m := must(c.any().Maintain(t.Context(), spec, true))(t); m.Hosts[1].Wave != 2 {
			t.Errorf("a dry run takes two members down at once: %+v", m.Hosts)
		}
		must(c.any().Maintain(t.Context(), spec, false))(t)
		if m := c.maintenanceWaits("m", reason.WaitsForRestart); !strings.Contains(m.Reasons[0].Text, "of-alpha") {
			t.Errorf("it waits for %+v", m.Reasons)
		}
		m := c.maintained(func(m api.Maintenance) bool { return !m.Ended.IsZero() })
		if m.Hosts[0].Why.Code != reason.StartFailed || m.Hosts[1].Step != api.StepWaiting || c.world.runsOn("of-beta") != "beta" {
			t.Fatalf("it ends as %+v", m)
		}
		c.startsAgain("alpha")
		must(c.any().SteerMaintenance(t.Context(), "m", api.SteerResume))(t)
		c.maintained(func(m api.Maintenance) bool { return m.Hosts[1].Step == api.StepBack })
		c.startsAgain("beta")
		c.maintained(isDone)
	})
}

func TestACancelledMaintenanceDoesNotAdviseToResumeIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withStaying("alpha")
		spec := reboots("alpha")
		spec.Timeout = 20 * time.Second
		must(c.any().Maintain(t.Context(), spec, false))(t)
		c.maintenanceWaits("m", reason.WaitsForRestart)
		c.maintained(func(m api.Maintenance) bool { return !m.Ended.IsZero() })
		must(c.any().SteerMaintenance(t.Context(), "m", api.SteerCancel))(t)
		if next := c.awaitCause("m", reason.StartFailed).Command; strings.Contains(next, "maintenance resume") {
			t.Errorf("it advises %q", next)
		}
	})
}

func TestTwoMaintenancesKeepToAGroupsLimit(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withStaying("alpha", "beta")
		other := reboots("beta")
		other.Name = "other"
		must(c.any().Maintain(t.Context(), reboots("alpha"), false))(t)
		must(c.any().Maintain(t.Context(), other, false))(t)
		c.maintenanceWaits("m", reason.WaitsForRestart)
		c.maintenanceWaits("other", reason.WaitsForGroup)
		c.startsAgain("alpha")
		c.maintenanceWaits("other", reason.WaitsForRestart)
	})
}
