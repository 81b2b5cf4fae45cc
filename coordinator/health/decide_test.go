package health

import (
	"fmt"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

var noon = time.Date(2026, 3, 7, 12, 0, 0, 0, time.UTC)

func TestSomeReasonsAreProblemsAtOnceSomeWhenTheyLastAndSomeNever(t *testing.T) {
	for want, codes := range map[string][]string{
		"error error": {
			reason.FailoverBlocked, reason.WorkloadCrashed, reason.ServiceDown, reason.VolumeMissing, reason.ServerElsewhere,
			reason.WorkloadLost, reason.WorkloadFenced, reason.OutputBlocked, reason.HostSilent, reason.HostDoubled, reason.NoMajority,
			reason.RecordBehind, reason.DiskFull, reason.ArrivalFaulty,
			reason.WaitsForLeader, reason.WaitsForDecision,
		},
		"warning warning": {reason.PointsLate, reason.NoHostForPoints, reason.WaitsForMajority, "of-a-later-release"},
		"ok error":        {reason.WaitsForProof},
		"ok warning": {
			reason.WaitsForHost, reason.WaitsToRetry, reason.WaitsForMemory, reason.WaitsForFiles, reason.WaitsForPoints,
			reason.WaitsForMembers, reason.WaitsForRestart, reason.CopyLeft,
		},
		"ok ok": {
			reason.HostCordoned, reason.HostSkipped, reason.PlanPaused, reason.PlanCancelled, reason.PlanStopped,
			reason.AskedFor, reason.WorkloadExited, reason.WorkloadStopped, reason.MoveRefused,
			reason.BandwidthLimited, reason.WorkloadThrottled, reason.BlackoutTooLong, reason.WaitsToStart, reason.PointsStay,
		},
	} {
		for _, code := range codes {
			r := reason.Reason{Code: code, Since: noon}
			if got := SeverityOf(r, noon) + " " + SeverityOf(r, noon.Add(time.Hour)); string(got) != want {
				t.Errorf("%s, at once and after an hour: %s, want %s", code, got, want)
			}
		}
	}
}

// source returns a fleet of the workloads w0 to w4 on alpha. codes gives things a reason, by name.
func source(codes map[string]string) Source {
	reasons := func(name string) []reason.Reason {
		if codes[name] == "" {
			return nil
		}
		return []reason.Reason{{Code: codes[name]}}
	}
	s := record.New()
	s.Hosts["alpha"] = record.Host{Name: "alpha", Cordoned: true}
	for i := range 5 {
		name := fmt.Sprint("w", i)
		s.Workloads[name] = record.Workload{Name: name, Owner: "alpha"}
	}
	return Source{
		Now: noon, Record: s, Plan: func(p api.Plan) api.Plan { return p },
		Host: func(h record.Host) api.Host { return api.Host{Reasons: reasons(h.Name)} },
		Workload: func(w record.Workload) api.Workload {
			return api.Workload{Name: w.Name, Owner: w.Owner, Reasons: reasons(w.Name)}
		},
		Migration: func(m record.Migration) api.Migration {
			return api.Migration{ID: m.ID, Workload: m.Workload, Plan: m.Plan, Phase: m.Phase, Transitions: m.Transitions}
		},
	}
}

func TestABrokenHoldIsAnErrorForADay(t *testing.T) {
	for age, want := range map[time.Duration]api.Severity{time.Hour: api.HealthError, 25 * time.Hour: api.HealthOK} {
		s := source(nil)
		s.Record.Migrations["m"] = record.Migration{}
		s.Migration = func(record.Migration) api.Migration {
			return api.Migration{
				ID: "m", Phase: migration.Done, Transitions: []api.Transition{{Time: noon.Add(-age)}},
				Reasons: []reason.Reason{{Code: reason.HoldBroken}},
			}
		}
		if got := newFleet(s).Health(api.ClusterStatus{}, nil).Status; got != want {
			t.Errorf("after %s health is %s", age, got)
		}
	}
}

func TestAQueryChoosesRowsWithTheWorstFirst(t *testing.T) {
	f := newFleet(source(map[string]string{"w1": reason.WorkloadExited, "w2": reason.PointsLate, "w4": reason.WorkloadLost}))
	for q, want := range map[api.OverviewQuery]string{
		{}:                   "5 w4 w2 w1 w0 w3",
		{Rows: api.AllRows}:  "5 w4 w2 w1 w0 w3",
		{Rows: 2, Offset: 1}: "5 w2 w1",
		{Offset: 9}:          "5",
		{Match: "3"}:         "1 w3",
		{Host: "beta"}:       "0",
		{Protected: true}:    "0",
	} {
		o := f.Overview(api.ClusterStatus{}, nil, q)
		got := fmt.Sprint(o.Matched.Workloads)
		for _, w := range o.Workloads {
			got += " " + w.Name
		}
		if got != want || o.Health.Status != api.HealthError || len(o.Health.Checks) != 2 {
			t.Errorf("%+v: %s, want %s; %+v", q, got, want, o.Health)
		}
	}
}

func TestAHostThatAMaintenanceRebootsIsNoProblem(t *testing.T) {
	for step, want := range map[api.HostStep]int{api.StepRebooting: 0, api.StepWaiting: 1} {
		s := source(map[string]string{"beta": reason.HostSilent})
		s.Record.Hosts["beta"] = record.Host{Name: "beta"}
		s.Record.Maintenances = []api.Maintenance{
			{Spec: api.MaintenanceSpec{Name: "m"}, Hosts: []api.MaintainedHost{{Name: "beta", Step: step}}},
		}
		if got := newFleet(s).Problems; len(got) != want {
			t.Errorf("%s: %+v", step, got)
		}
	}
}

func item(name, state string, why ...reason.Reason) api.PlanResult {
	return api.PlanResult{PlanItem: api.PlanItem{Workload: name}, State: state, Reasons: why}
}

func TestAFailedDrainIsAProblemUntilSomebodyDealsWithIt(t *testing.T) {
	for what, deal := range map[string]func(*Source){
		"nothing":  func(*Source) {},
		"uncordon": func(s *Source) { s.Record.Hosts["alpha"] = record.Host{Name: "alpha"} },
		"remove":   func(s *Source) { delete(s.Record.Workloads, "w0") },
		"restart":  func(s *Source) { s.Record.Workloads["w0"] = record.Workload{Owner: "alpha", Since: noon} },
		"a day":    func(s *Source) { s.Now = noon.Add(failureLasts) },
	} {
		s := source(nil)
		s.Record.Plans["p"] = api.Plan{
			Spec: api.PlanSpec{Name: "p", Drain: "alpha"}, State: api.PlanFailed, Ended: noon.Add(-time.Minute),
			Items: []api.PlanResult{item("w0", "skipped", reason.Reason{Code: reason.NoHostFits})},
		}
		deal(&s)
		if got := newFleet(s).Problems; (len(got) == 1) != (what == "nothing") {
			t.Errorf("after %s: %+v", what, got)
		}
	}
}

func TestADrainThatWasRefusedIsAProblemWithoutACordon(t *testing.T) {
	s := source(nil)
	s.Record.Hosts["alpha"] = record.Host{Name: "alpha"}
	s.Record.Plans["p"] = api.Plan{
		Spec: api.PlanSpec{Name: "p", Drain: "alpha"}, State: api.PlanFailed, Ended: noon.Add(-time.Minute),
		Items: []api.PlanResult{item("w0", "skipped", reason.Reason{Code: reason.ServicesUnmanaged})},
	}
	if got := newFleet(s).Problems; len(got) != 1 {
		t.Errorf("the problems are %+v", got)
	}
}

func TestAPlanEndsAtThePaceOfItsMovesWithoutItsPauses(t *testing.T) {
	s := source(nil)
	for name, ago := range map[string]time.Duration{"w0": time.Hour, "w1": time.Hour, "w2": time.Minute} {
		s.Record.Migrations[migration.ID(name)] = record.Migration{
			Workload: name, Plan: "p", Phase: migration.Done,
			Transitions: []api.Transition{{Time: noon.Add(-ago)}, {Time: noon.Add(time.Minute - ago)}},
		}
	}
	p := api.Plan{Spec: api.PlanSpec{Name: "p"}, State: api.PlanRunning}
	p.Items = []api.PlanResult{item("w3", "waiting"), item("w4", "waiting")}
	s.Record.Plans["p"] = p
	if left := newFleet(s).plans[0].Ends.Sub(noon); left != 80*time.Second {
		t.Errorf("three moves took two minutes, and two more take %s", left)
	}
	p.Items[0] = item("w3", "waiting", reason.Reason{Code: reason.NoHostFits})
	if ends := newFleet(s).plans[0].Ends; !ends.IsZero() {
		t.Errorf("a plan that is stuck ends at %s", ends)
	}
}

func TestAPlanThatWaitsForSomethingElseThanItsMovesHasNoEnd(t *testing.T) {
	for what, c := range map[string]struct {
		waits []reason.Reason
		items []api.PlanResult
		move  string // the code for which a move under way waits
	}{
		"restore points": {waits: []reason.Reason{{Code: reason.WaitsForPoints}}, items: []api.PlanResult{item("w3", "waiting")}},
		"its deadline":   {items: []api.PlanResult{item("w3", "failed")}},
		"a quiet moment": {move: reason.WaitsForQuiet},
		"a job":          {move: reason.WaitsForJob},
		"a host":         {move: reason.WaitsForHost},
	} {
		s := source(nil)
		s.Record.Migrations["w0"] = record.Migration{
			Workload: "w0", Plan: "p", Phase: migration.Done,
			Transitions: []api.Transition{{Time: noon.Add(-time.Hour)}, {Time: noon.Add(-time.Minute)}},
		}
		if shown := s.Migration; c.move != "" {
			s.Record.Migrations["w1"] = record.Migration{
				Workload: "w1", Plan: "p", Phase: migration.Copying, Transitions: []api.Transition{{Time: noon.Add(-time.Minute)}},
			}
			s.Migration = func(m record.Migration) api.Migration {
				out := shown(m)
				out.Reasons = []reason.Reason{{Code: c.move, Since: noon}}
				return out
			}
		}
		s.Record.Plans["p"] = api.Plan{Spec: api.PlanSpec{Name: "p"}, State: api.PlanRunning, Items: c.items, Reasons: c.waits}
		if ends := newFleet(s).plans[0].Ends; !ends.IsZero() {
			t.Errorf("a plan that waits for %s ends at %s", what, ends)
		}
	}
}

func TestTimeLeftCountsDownOrIsNotGiven(t *testing.T) {
	for _, c := range []struct {
		finished   int // moves of a minute each
		runs, left time.Duration
	}{
		{0, 0, 0}, {0, 70 * time.Second, 0}, {1, time.Second, 0},
		{3, 10 * time.Second, 50 * time.Second}, {3, 40 * time.Second, 20 * time.Second}, {3, 70 * time.Second, 0},
	} {
		s := source(nil)
		for i := range c.finished {
			s.Record.Migrations[migration.ID(fmt.Sprint(i))] = record.Migration{
				Workload: "w0", Plan: "p", Phase: migration.Done, Transitions: []api.Transition{{Time: noon.Add(-time.Minute)}, {Time: noon}},
			}
		}
		s.Record.Migrations["w1"] = record.Migration{Workload: "w1", Plan: "p", Phase: migration.Copying, Transitions: []api.Transition{{Time: noon}}}
		s.Record.Plans["p"], s.Now = api.Plan{Spec: api.PlanSpec{Name: "p"}, State: api.PlanRunning}, noon.Add(c.runs)
		if left := max(0, newFleet(s).plans[0].Ends.Sub(s.Now)); left != c.left {
			t.Errorf("%+v: %s left", c, left)
		}
	}
}
