package status_test

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestAnEndIsAProblemByItsCause(t *testing.T) {
	noon := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		end  workload.End
		code string
		is   api.Severity
	}{
		{workload.End{Cause: workload.Finished}, reason.WorkloadExited, api.HealthOK},
		{workload.End{Cause: workload.StoppedBy, By: "systemd"}, reason.WorkloadExited, api.HealthOK},
		{workload.End{Cause: workload.Restarted, Restarting: true}, reason.WaitsForRestart, api.HealthOK},
		{workload.End{Cause: workload.Restarted, Restarting: true, At: noon.Add(-time.Hour)}, reason.WaitsForRestart, api.HealthWarning},
		{workload.End{Cause: workload.Restarted}, reason.WorkloadCrashed, api.HealthError}, // its start has not come
		{workload.End{Cause: workload.Crashed, Restarting: true}, reason.WorkloadRestarted, api.HealthWarning},
		{workload.End{Cause: workload.Crashed}, reason.WorkloadCrashed, api.HealthError},
		{workload.End{Cause: workload.Killed}, reason.WorkloadCrashed, api.HealthError},
	} {
		w := record.Workload{Name: "db", Owner: "alpha", Life: record.Exited, Spec: workload.Spec{Name: "db", Kind: workload.Run}, End: &c.end}
		why := status.WhyExited(w, workload.Status{}, true)
		if is := health.SeverityOf(why, noon); why.Code != c.code || is != c.is || strings.Contains(why.Command, "drover rm") {
			t.Errorf("%+v is %s: %+v", c.end, is, why)
		}
	}
}
