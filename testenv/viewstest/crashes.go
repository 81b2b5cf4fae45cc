package viewstest

import (
	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// WithCrashes lets three workloads crash: redis-11 stays down, nginx-12 is being restarted, and billing-13 runs again.
func (f *Fleet) WithCrashes() *Fleet {
	crash := workload.OwnEnd(f.All.Time, 0, 11)
	restarting := crash
	restarting.Restarting = true
	rows := f.All.Workloads[11:14]
	rows[0].State, rows[0].End = workload.Exited, &crash
	rows[1].State, rows[1].End = workload.Exited, &restarting
	rows[2].Restarts, rows[2].Last = 3, &crash
	for i, code := range []string{reason.WorkloadCrashed, reason.WorkloadRestarted} {
		why := reason.New(code, "%s %s", rows[i].Name, &crash)
		p := api.Problem{Subject: api.Subject{Kind: api.KindWorkload, Name: rows[i].Name}, Severity: health.SeverityOf(why, f.All.Time), Reason: why}
		f.All.Health.Checks = append(f.All.Health.Checks, api.Check{Code: code, Severity: p.Severity, Count: 1, Problems: []api.Problem{p}})
	}
	return f
}
