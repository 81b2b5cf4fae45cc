// Package viewstest has a made-up fleet for tests of views: in the middle of a drain, with a silent host, a history and
// drills. Start with New.
package viewstest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/views"
	workerapi "drover/worker/api"
)

const ada = "operator:ada:admin"

// Fleet implements the read calls that views use. It must not be changed during a call.
type Fleet struct {
	// It is nil: any other call is a mistake.
	api.Coordinator

	All  api.Overview
	text string
}

// New returns a fleet of at least 4 hosts with 10 workloads each. It puts text into every field whose content users or
// their programs can choose.
func New(hosts int, text string) *Fleet {
	now := time.Now()
	f := &Fleet{text: text, All: api.Overview{
		Time: now,
		Cluster: api.ClusterStatus{Name: "paris", Leader: "ceres", Term: 4, Coordinators: []api.CoordinatorState{
			{Name: "ceres", Address: "ceres:7201", Leader: true, Healthy: true, CertificateUntil: now.AddDate(0, 1, 0)},
		}},
		Totals: api.Totals{
			Hosts: map[string]int{"up": hosts - 1, "silent": 1}, Cordoned: 1, Protected: 5 * hosts,
			Workloads:   map[workload.State]int{workload.Running: 10*hosts - 10, workload.Silent: 10},
			Moves:       map[migration.Phase]int{migration.Copying: 2, migration.Done: 147, migration.RolledBack: 1},
			PauseMedian: 151 * time.Millisecond, PauseWorst: 412 * time.Millisecond,
		},
		Plans: []api.PlanRow{
			{Name: "drain-node-1", Kind: api.KindPlan, Drains: []string{"node-1"}, State: api.PlanRunning, By: ada,
				Started: now.Add(-3 * time.Minute), Ends: now.Add(130 * time.Second), Items: 10, Done: 5, Moving: 2, Failed: 1},
			{Name: "kernel", Kind: api.KindMaintenance, State: api.PlanFailed, By: ada, Started: now.Add(-30 * time.Hour),
				Ended: now.Add(-29 * time.Hour), Items: 2, Done: 1, Failed: 1},
		},
		Audit: []api.AuditEntry{
			{Index: 912, Time: now.Add(-3 * time.Minute), By: ada, What: "plan-put", On: "drain-node-1"},
			{Index: 800, Time: now.Add(-time.Hour), By: "coordinator:ceres", What: "workload-restarted", On: "billing-13", End: new(workload.OwnEnd(now, 0, 11))},
			{Index: 700, Time: now.Add(-2 * time.Hour), By: "coordinator:ceres", What: "workload-exited", On: "search-24", End: &workload.End{Cause: workload.HostDown}},
			{Index: 407, Time: now.Add(-30 * time.Hour), By: ada, What: "maintenance-put", On: "kernel: " + text},
		},
	}}
	f.addHosts(hosts)
	f.addMoves()
	f.All.Plans[1].Reasons = f.reasons("command-failed")
	silent := reason.New("host-silent", "node-0 has sent no heartbeat for 4 min").WithCommand("drover explain host/node-0")
	f.All.Hosts[0].State, f.All.Hosts[0].Reasons = "silent", []reason.Reason{silent}
	f.All.Hosts[2].Booted = now.Add(-119 * time.Minute)
	f.All.Hosts[1].Cordoned, f.All.Hosts[1].Out = true, 2
	f.All.Workloads[10].Reasons = f.reasons("points-late")
	f.All.Health = api.Health{Status: api.HealthError, Checks: []api.Check{
		Check(api.KindHost, "node-0", api.HealthError, silent),
		Check(api.KindWorkload, "postgres-10", api.HealthWarning, f.reasons("points-late")[0]),
	}}
	return f
}

// Check returns a check with one problem.
func Check(kind api.Kind, name string, s api.Severity, r reason.Reason) api.Check {
	p := api.Problem{Subject: api.Subject{Kind: kind, Name: name}, Severity: s, Reason: r}
	return api.Check{Code: r.Code, Severity: s, Count: 1, Problems: []api.Problem{p}}
}

// Pages lists one page of each kind that drover web has for this fleet.
func Pages() []string {
	return []string{
		"", "health", "hosts", "host/node-1", "workloads", "workload/postgres-10", "migrations", "migration/m-1", "plans",
		"plan/drain-node-1", "maintenance/kernel", "points", "drills", "activity", "networks", "logs/postgres-10", "unmanaged/node-1",
		"set/shop", "operation/op-1",
	}
}

// Only returns a cluster in which c answers at every address.
func Only(c api.Coordinator) *views.Cluster {
	return views.NewCluster([]string{"ceres:7201"}, func(string) api.Coordinator { return c })
}

func (f *Fleet) reasons(code string) []reason.Reason {
	return []reason.Reason{{Code: code, Text: f.text, Since: f.All.Time.Add(-time.Minute), Command: "drover explain " + code}}
}

func (f *Fleet) addHosts(n int) {
	for i := range n {
		f.All.Hosts = append(f.All.Hosts, api.HostRow{
			Name: fmt.Sprint("node-", i), State: "up", LastSeen: f.All.Time, Version: "1.0", CPUs: 32, Load1: float64(i * 7 % 19),
			MemoryTotal: 256e9, MemoryFree: int64(40+i*53%150) * 1e9, DiskFree: 812e9, Workloads: 10,
		})
	}
	for i := range 10 * n {
		w := api.WorkloadRow{
			Name: fmt.Sprint([]string{"postgres-", "redis-", "nginx-", "billing-", "search-"}[i%5], i),
			Host: f.All.Hosts[i/10].Name, State: workload.Running, Memory: int64(1+i*37%90) * 97e6, CPU: i * i % 130,
		}
		if i < 10 {
			w.State = workload.Silent
		}
		if i%2 == 0 {
			w.Every, w.Point, w.PointPause = time.Minute, f.All.Time.Add(-time.Duration(i%60)*time.Second), 32*time.Millisecond
			w.Verified, w.Offsite = f.All.Time.Add(-3*time.Hour), f.All.Time.Add(-9*time.Minute)
		}
		f.All.Workloads = append(f.All.Workloads, w)
	}
}

func (f *Fleet) addMoves() {
	for i := range 150 {
		blackout := time.Duration(80+i*i*31%140) * time.Millisecond
		m := api.MoveRow{
			ID: migration.ID(fmt.Sprint("m-", 150-i)), Workload: f.All.Workloads[10+i%30].Name, Source: "node-1",
			Target: fmt.Sprint("node-", 2+i%2), Phase: migration.Done, By: ada, Sent: int64(1+i*37%90) * 97e6,
			Began:    f.All.Time.Add(-time.Duration(i+1) * time.Minute),
			Downtime: api.NewDowntime(0, blackout+time.Duration(i*13%50-20)*time.Millisecond, blackout),
		}
		m.Ended = m.Began.Add(9 * time.Second)
		switch i {
		case 0, 1:
			m.Phase, m.Plan, m.Ended, m.Downtime.Measured = migration.Copying, "drain-node-1", time.Time{}, 0
			m.Round, m.Rate, m.TimeLeft = 2+i, 112e6, 14*time.Second
		case 3:
			m.Phase, m.Reasons, m.Downtime.Measured = migration.RolledBack, f.reasons("host-failed"), 0
		case 5:
			m.Downtime = api.NewDowntime(0, 280*time.Millisecond, 412*time.Millisecond)
		}
		f.All.Moves = append(f.All.Moves, m)
	}
}

func rows[T any](all []T, offset, most int, keep func(T) bool) (some []T, matched int) {
	all = slices.DeleteFunc(slices.Clone(all), func(row T) bool { return !keep(row) })
	if some = all[min(offset, len(all)):]; most > 0 {
		some = some[:min(most, len(some))]
	}
	return some, len(all)
}

// Overview implements api.Coordinator.
func (f *Fleet) Overview(_ context.Context, q api.OverviewQuery) (api.Overview, error) {
	o := f.withSets(f.All, q)
	keep := func(name, host string) bool {
		return strings.Contains(name, q.Match) && (q.Host == "" || q.Host == host)
	}
	o.Hosts, o.Matched.Hosts = rows(o.Hosts, q.Offset, q.Rows, func(h api.HostRow) bool { return keep(h.Name, h.Name) })
	o.Workloads, o.Matched.Workloads = rows(o.Workloads, q.Offset, q.Rows, func(w api.WorkloadRow) bool {
		return keep(w.Name, w.Host) && (!q.Protected || w.Every > 0)
	})
	o.Moves, o.Matched.Moves = rows(o.Moves, 0, q.Rows, func(m api.MoveRow) bool { return keep(m.Workload, m.Source) })
	o.Plans, o.Matched.Plans = rows(o.Plans, 0, q.Rows, func(p api.PlanRow) bool { return keep(p.Name, "") })
	return o, nil
}

// Workload implements api.Coordinator.
func (f *Fleet) Workload(_ context.Context, name string) (api.Workload, error) {
	if name != "postgres-10" {
		return api.Workload{}, errs.New(errs.NotFound, "no workload is called %q", name)
	}
	return api.Workload{
		Name: name, Owner: "node-1", Epoch: 3, Created: f.All.Time.AddDate(0, -2, 0), Reasons: f.reasons("points-late"),
		Spec:    workload.Spec{Command: []string{"postgres", f.text}, Env: []string{"PASSWORD=hidden"}, Address: "10.0.0.50/24"},
		Status:  workload.Status{State: workload.Running, Pid: 812, RSS: 1.2e9, CPU: 37, Processes: 14, Threads: 14, Stale: []string{"/usr/lib/libssl.so.3"}},
		Offsite: &workerapi.OffsiteStatus{Target: "s3://backups/prod", Newest: f.All.Time.Add(-9 * time.Minute)},
		Labels:  map[string]string{"tier": "db"}, Protection: &api.Protection{Every: time.Minute},
		Copies:   []api.Copy{{Host: "node-3", State: workload.Fenced}},
		Newest:   &api.NewestPoint{Time: f.All.Time.Add(-3 * time.Minute), Hosts: []string{"node-2"}},
		Recovery: &api.Recovery{From: "node-0", To: "node-1", Time: f.All.Time.AddDate(0, 0, -9), By: ada, Reason: f.text},
	}, nil
}

// Migration implements api.Coordinator.
func (f *Fleet) Migration(_ context.Context, id migration.ID) (api.Migration, error) {
	m := api.Migration{
		ID: id, Workload: "postgres-10", Source: "node-2", Target: "node-1", Phase: migration.Done, By: ada,
		Downtime: api.NewDowntime(0, 205*time.Millisecond, 196*time.Millisecond), Copied: api.Copied{Bytes: 1.6e9},
		Findings: []workerapi.Finding{f.warning()},
		Pause: api.Pause{
			Source: []workerapi.PauseStep{{Name: "dump", Took: 71 * time.Millisecond}, {Name: "files", Took: 24 * time.Millisecond, Concurrent: true}},
			Target: []workerapi.PauseStep{{Name: "restore", Took: 88 * time.Millisecond}},
		},
	}
	m.Transitions = []api.Transition{{Phase: migration.Admitted, Time: f.All.Time.Add(-time.Hour)}}
	for i, ms := range []int{120, 5300, 84, 91, 9, 12, 2000} {
		at := m.Transitions[i].Time.Add(time.Duration(ms) * time.Millisecond)
		m.Transitions = append(m.Transitions, api.Transition{Phase: migration.Table[i].To, Time: at})
	}
	for i, pages := range []uint64{293_000, 71_000, 19_000, 5200, 1900} {
		m.Progress.Rounds = append(m.Progress.Rounds, workerapi.Round{
			N: i + 1, Final: i == 4, PagesSent: pages, WireBytes: pages * 1500, Took: time.Duration(pages) * 13 * time.Microsecond,
		})
	}
	return m, nil
}

// Migrations implements api.Coordinator.
func (f *Fleet) Migrations(ctx context.Context, _ string) ([]api.Migration, error) {
	m, err := f.Migration(ctx, "m-1")
	return []api.Migration{m}, err
}

// Plan implements api.Coordinator.
func (f *Fleet) Plan(context.Context, string) (p api.Plan, _ error) {
	for i, state := range strings.Fields("moving moving moved failed moved moved moved moved waiting waiting") {
		m := f.All.Moves[i]
		p.Items = append(p.Items, api.PlanResult{
			PlanItem: api.PlanItem{Workload: m.Workload, To: m.Target}, From: m.Source, State: state, Reasons: m.Reasons,
		})
	}
	return p, nil
}

// Maintenances implements api.Coordinator.
func (f *Fleet) Maintenances(context.Context) ([]api.Maintenance, error) {
	spec := api.MaintenanceSpec{Name: "kernel", Command: "apt-get -y upgrade", AtOnce: 1}
	failed := workerapi.CommandState{Exit: 100, Output: "E: " + f.text}
	return []api.Maintenance{{Spec: spec, State: api.PlanFailed, Hosts: []api.MaintainedHost{
		{Name: "node-2", Step: api.StepDone, Wave: 1, Took: 94 * time.Second},
		{Name: "node-3", Step: api.StepFailed, Wave: 2, Why: f.reasons("command-failed")[0], Order: "kernel-1", Command: failed},
	}}}, nil
}

// Drills implements api.Coordinator.
func (f *Fleet) Drills(context.Context, string) ([]api.Drill, error) {
	at := f.All.Time.Add(-time.Hour)
	return []api.Drill{{ID: "d-1", By: ada, Began: at, Ended: at.Add(time.Minute), Results: []api.DrillResult{
		{State: api.DrillPassed, DrillReport: workerapi.DrillReport{
			Workload: "postgres-10", Host: "node-2", Age: 21 * time.Second, Restored: 840 * time.Millisecond, Answered: time.Second,
		}},
		{State: api.DrillFailed, DrillReport: workerapi.DrillReport{Workload: "nginx-12", Host: "node-3", Error: f.text}},
	}}}, nil
}
