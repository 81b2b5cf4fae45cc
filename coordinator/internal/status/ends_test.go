package status

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/overview"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestAnEndIsAProblemByItsCause(t *testing.T) {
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
		why := whyExited(w, workload.Status{}, true)
		if is := overview.SeverityOf(why, noon); why.Code != c.code || is != c.is || strings.Contains(why.Command, "drover rm") {
			t.Errorf("%+v is %s: %+v", c.end, is, why)
		}
	}
}

func TestACrashIsShownForFiveMinutesAfterItsRestart(t *testing.T) {
	w := record.Workload{Name: "db", Last: &workload.End{Cause: workload.Crashed, At: noon, Restarting: true}}
	if soon, late := whyRestarted(w, noon.Add(4*time.Minute)), whyRestarted(w, noon.Add(6*time.Minute)); len(soon) != 1 || len(late) != 0 {
		t.Errorf("after four minutes %v, after six %v", soon, late)
	}
}

func TestACrashBeforeAMoveIsNotSoughtOnTheNewHost(t *testing.T) {
	w := record.Workload{
		Name: "db", Owner: "beta", Since: noon.Add(time.Minute), Spec: workload.Spec{Kind: workload.Adopt, Find: workload.Find{Unit: "db"}},
		Last: &workload.End{Cause: workload.Crashed, At: noon, Restarting: true},
	}
	if why := whyRestarted(w, noon.Add(2*time.Minute)); len(why) != 1 || strings.Contains(why[0].Command, "beta") {
		t.Errorf("the reasons are %+v", why)
	}
}

func TestACrashIsAProblemBeforeItIsRecorded(t *testing.T) {
	st := workload.Status{State: workload.Exited, End: &workload.End{Cause: workload.Crashed}}
	if why := whyExited(record.Workload{Name: "shop", Life: record.Started}, st, false); why.Code != reason.WorkloadCrashed {
		t.Errorf("its reason is %+v", why)
	}
}
