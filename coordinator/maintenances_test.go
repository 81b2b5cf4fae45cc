package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// Command reboots the host at once.
func (h *fakeWorker) Command(_ context.Context, o workerapi.CommandOrder) (workerapi.CommandState, error) {
	return call(h, "Command", func() (workerapi.CommandState, error) {
		switch ran, withdrawn := "ran "+o.ID, "withdrew "+o.ID; {
		case o.Check, slices.Contains(h.calls, ran):
		case o.Withdraw || slices.Contains(h.calls, withdrawn):
			h.calls = append(h.calls, withdrawn)
			return workerapi.CommandState{Phase: workerapi.CommandWithdrawn}, nil
		default:
			for name, on := range h.world.running {
				switch {
				case on != h.name:
				case h.trees[name].spec.Fallback == workload.Stay:
					h.trees[name].state = workload.Lost
					h.world.halt(name, on)
				default:
					h.world.t.Errorf("%s reboots under %s", h.name, name)
				}
			}
			h.calls, h.boot = append(h.calls, ran), h.boot+"+"
		}
		return workerapi.CommandState{Phase: workerapi.CommandExited, Output: "secret"}, nil
	})
}

func reboots(hosts ...string) api.MaintenanceSpec {
	return api.MaintenanceSpec{Name: "m", Hosts: hosts, AtOnce: 1, Command: "reboot", Timeout: time.Minute}
}

// maintained waits until the maintenance is as ok wants it, over whatever changes of leader.
func (c *cluster) maintained(ok func(api.Maintenance) bool) (m api.Maintenance) {
	c.t.Helper()
	c.waitFor("the maintenance gets on", func() bool {
		if leader := c.leader(); leader != nil {
			m = leader.node.Maintenances()[0]
			return ok(m) || !m.Ended.IsZero()
		}
		return false
	})
	if !ok(m) {
		c.t.Fatalf("it has ended: %+v", m)
	}
	return m
}

func isDone(m api.Maintenance) bool { return m.State == api.PlanDone }

func TestAMaintenanceSurvivesItsLeader(t *testing.T) {
	for _, step := range []api.HostStep{api.StepDraining, api.StepRunning, api.StepRebooting, api.StepReturning} {
		inBubble(t, 3, func(t *testing.T, c *cluster) {
			spec := reboots("alpha", "beta")
			for _, host := range spec.Hosts {
				c.addHost(host)
				c.run("of-"+host, host)
			}
			spec.Return = true
			must(c.any().Maintain(t.Context(), spec, false))(t)
			c.world.fail(fault{host: "alpha", call: "Command", after: true})
			c.maintained(func(m api.Maintenance) bool { return m.Hosts[0].Step == step })
			c.kill(c.leader())
			c.maintained(isDone)
			for _, h := range must(c.leader().API().Hosts(t.Context()))(t) {
				if on := c.world.runsOn("of-" + h.Name); h.Cordoned || strings.Count(h.Facts.Boot, "+") != 1 || on != h.Name {
					t.Errorf("%s: its workload is on %q: %+v", step, on, h)
				}
			}
		})
	}
}

func TestWorkloadsGoToHostsThatAreDone(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		spec := reboots("h1", "h2", "h3", "h4", "h5")
		for _, host := range spec.Hosts {
			c.addHost(host)
			c.run("of-"+host, host)
		}
		must(c.any().Maintain(t.Context(), spec, false))(t)
		c.maintained(isDone)
		if moves := must(c.any().Migrations(t.Context(), ""))(t); len(moves) != 6 { // only the first has no such host
			t.Errorf("5 workloads made %d moves", len(moves))
		}
		audited := func(e record.Entry) bool { return strings.Contains(e.By, "ada") && strings.HasSuffix(e.On, ": reboot") }
		if !slices.ContainsFunc(c.leader().node.View().Audit, audited) {
			t.Error("the audit trail does not say who asked for which command")
		}
		seen := fmt.Sprint(must(c.leader().API().Maintenances(link.WithPeer(t.Context(), callers["mover"])))(t))
		if strings.Contains(seen, "secret") || strings.Contains(seen, "reboot") {
			t.Errorf("a mover sees %s", seen)
		}
	})
}

func TestPausingAMaintenancePausesItsDrain(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.run("db", "alpha")
		must(c.any().Maintain(t.Context(), reboots("alpha"), false))(t)
		m := c.maintained(func(m api.Maintenance) bool { return m.Plan != "" })
		must(c.any().SteerMaintenance(t.Context(), "m", api.SteerPause))(t)
		if p := must(c.any().Plan(t.Context(), m.Plan))(t); p.State != api.PlanPaused {
			t.Errorf("the drain is %s", p.State)
		}
		must(c.any().SteerMaintenance(t.Context(), "m", api.SteerResume))(t)
		c.maintained(isDone)
	})
}

func TestAMaintenanceThatCannotWorkIsRefused(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("c1") // on the coordinator's machine
		c.addHost("alpha")
		c.world.fail(fault{host: "alpha", call: "Command", err: errs.New(errs.Refused, "it takes none")})
		for hosts, want := range map[string]errs.Kind{
			"c1": errs.Refused, "alpha": errs.Refused, "mars": errs.NotFound, "alpha alpha": errs.Invalid, "": errs.Invalid,
		} {
			_, err := c.any().Maintain(t.Context(), reboots(strings.Fields(hosts)...), false)
			wantKind(t, hosts, err, want)
		}
		must(c.any().Maintain(t.Context(), reboots("alpha"), true))(t)
		if all := must(c.any().Maintenances(t.Context()))(t); len(all) != 0 {
			t.Errorf("recorded: %+v", all)
		}
	})
}

func TestLabelsChangeTogetherAndStayWithAWorkload(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		spec := workload.Spec{Name: "db", Kind: workload.Run, Command: []string{"db"}}
		must(c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "alpha", Labels: labels.Set{"a": "1", "b": "2"}}))(t)
		req := api.LabelRequest{Hosts: []string{"alpha"}, Workloads: []string{"db"}, Set: labels.Set{"c": "3"}, Remove: []string{"a"}}
		must(0, c.any().Label(t.Context(), req))(t)
		req.Workloads, req.Set = []string{"db", "nobody"}, labels.Set{"d": "4"}
		wantKind(t, "an unknown workload", c.any().Label(t.Context(), req), errs.NotFound)
		c.finish(c.migrate("db", "beta", workerapi.MoveOptions{}).ID)
		h, w := must(c.any().Hosts(t.Context()))(t)[0], must(c.any().Workload(t.Context(), "db"))(t)
		if h.Labels.String() != "c=3" || w.Labels.String() != "b=2,c=3" {
			t.Errorf("the host has %s, the workload %s", h.Labels, w.Labels)
		}
	})
}

func TestAMaintenanceThatWouldLeaveSomethingBehindIsRefused(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		c.run("redis", "alpha")
		both := reboots("alpha", "beta")
		both.AtOnce = 2
		_, err := c.any().Maintain(t.Context(), both, true)
		wantKind(t, "all in one wave", err, errs.Refused)

		spec := workload.Spec{Name: "db", Kind: workload.Adopt}
		spec.Find.Unit = "db.service"
		for _, change := range []record.Change{
			record.WorkloadAdd{Spec: spec, Owner: "beta"}, record.WorkloadStarted{Name: "db", Epoch: 1}, record.WorkloadExited{Name: "db", Epoch: 1},
		} {
			must(c.leader().node.Propose(t.Context(), "ada", change))(t)
		}
		_, err = c.any().Maintain(t.Context(), reboots("beta"), true)
		wantKind(t, "a service that may run again", err, errs.Refused)
		if r := must(c.any().CheckStop(t.Context(), api.StopCheck{Hosts: []string{"beta"}}))(t); r.OK {
			t.Errorf("its host may be switched off: %+v", r)
		}
	})
}

func TestACancelledMaintenanceLeavesItsHostsToTheNext(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		later := reboots("alpha")
		later.Name = "later"
		later.Window = time.Now().UTC().Add(48*time.Hour).Format("Mon") + " 02:00-06:00 UTC"
		m := must(c.any().Maintain(t.Context(), later, false))(t)
		must(c.any().SteerMaintenance(t.Context(), m.Spec.Name, api.SteerCancel))(t)
		must(c.any().Maintain(t.Context(), reboots("alpha"), true))(t)
	})
}

func TestADryRunOfAMaintenanceForeseesItsMoves(t *testing.T) {
	for _, back := range []bool{false, true} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			spec := reboots("h1", "h2", "h3", "h4")
			for _, host := range spec.Hosts {
				c.addHost(host)
				c.run("of-"+host, host)
			}
			spec.Return = back
			ways := func(all []api.MaintenanceMove) (lines []string) {
				for _, m := range all {
					lines = append(lines, fmt.Sprint(m.Workload, " leaves ", m.From, " ", m.Way))
				}
				return slices.Sorted(slices.Values(lines))
			}
			f := must(c.any().Maintain(t.Context(), spec, true))(t).Forecast
			if moves := must(c.any().Migrations(t.Context(), ""))(t); len(moves) > 0 || f.Waves != 4 || f.HostMeasured || f.Takes <= 4*f.HostTakes {
				t.Fatalf("%d moves were made, and it foresees %+v", len(moves), f)
			}
			must(c.any().Maintain(t.Context(), spec, false))(t)
			c.maintained(isDone)
			if made := must(c.any().Maintenances(t.Context()))(t)[0].Moves; len(made) < 5 || !slices.Equal(ways(made), ways(f.Moves)) {
				t.Errorf("it has foreseen %+v, and made %+v", f.Moves, made)
			}
			spec.Name = "again"
			if f = must(c.any().Maintain(t.Context(), spec, true))(t).Forecast; !f.HostMeasured || f.HostTakes >= spec.Timeout {
				t.Errorf("the second time it foresees %+v", f)
			}
		})
	}
}

func TestADrainKeepsToItsTargetsAndLeavesNoClientsBehindUnasked(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		for _, host := range []string{"alpha", "beta", "gamma"} {
			c.addHost(host)
		}
		c.run("web", "alpha")
		c.run("db", "alpha")
		c.world.mu.Lock()
		c.world.hosts["alpha"].objects = []workerapi.Finding{{Check: "clients", Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: "port 80", Strands: true}}
		c.world.mu.Unlock()
		for _, m := range must(c.any().Maintain(t.Context(), reboots("beta", "alpha"), true))(t).Forecast.Moves {
			if m.Way != api.WayNone || m.Wave != 2 || !strings.Contains(m.Why.Text, "port 80") {
				t.Errorf("a dry run foresees %+v", m)
			}
		}
		drain := func(req api.DrainRequest, want string) {
			t.Helper()
			name := must(c.any().Drain(t.Context(), req))(t).Plan
			c.waitFor("the drain ends", func() bool { return !must(c.any().Plan(t.Context(), name))(t).Ended.IsZero() })
			if on := c.world.runsOn("web") + " " + c.world.runsOn("db"); on != want {
				t.Fatalf("after %+v they are on %s, not %s", req, on, want)
			}
		}
		if _, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "web", To: "beta"}); errs.KindOf(err) != errs.Refused {
			t.Errorf("a single move that leaves its clients: %v", err)
		}
		req := api.DrainRequest{Host: "alpha", To: []string{"gamma"}}
		drain(req, "alpha alpha")
		if err := c.any().Label(t.Context(), api.LabelRequest{Workloads: []string{"db"}, Set: labels.Set{api.LeaveClientsLabel: "yes"}}); err != nil {
			t.Fatal(err)
		}
		drain(req, "alpha alpha")
		req.Split = true
		drain(req, "alpha gamma")
		req.Options.Clients = workerapi.LeaveClients
		drain(req, "gamma gamma")
		for to, kind := range map[string]errs.Kind{"alpha": errs.Invalid, "nowhere": errs.NotFound} {
			if _, err := c.any().Drain(t.Context(), api.DrainRequest{Host: "alpha", To: []string{to}}); errs.KindOf(err) != kind {
				t.Errorf("a drain to %s: %v", to, err)
			}
		}
	})
}
