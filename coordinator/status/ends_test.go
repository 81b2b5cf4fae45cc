package status

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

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
