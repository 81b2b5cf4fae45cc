package coordinator

import (
	"fmt"
	"runtime"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/testenv/bench/sample"
)

// measurePlanning prints what the drain of 100 hosts costs the leader, or of half the fleet if that is less.
func (f *manyHosts) measurePlanning() {
	t, leader, hosts := f.t, f.leader(), min(100, len(f.hosts)/2)
	req := api.DrainRequest{Host: "h-00000", DryRun: true}
	for i := 1; i < hosts; i++ {
		req.Also = append(req.Also, fmt.Sprintf("h-%05d", i))
	}
	var report api.DrainReport
	runtime.GC()
	dry := processorSeconds(func() { report = must(f.api(leader.cfg.Name).Drain(t.Context(), req))(t) })
	if report.Forecast == nil || report.Forecast.Moves != 10*hosts {
		t.Errorf("a dry run of %d hosts says %+v", hosts, report.Forecast)
	}
	p := must(plans.NewPlan(plans.Drain(req), time.Now()))(t)
	p.State, p.Items = api.PlanRunning, report.Items
	first := processorSeconds(func() {
		var sc plans.Scope
		sc.Add(p)
		plans.Next(p, leader.lead.Load().plans.StateOf(sc))
	})
	sample.Print(fmt.Sprintf("a drain of %d hosts: dry run", hosts), "ms", 1000*dry)
	sample.Print(fmt.Sprintf("a drain of %d hosts: first decision", hosts), "ms", 1000*first)
}
