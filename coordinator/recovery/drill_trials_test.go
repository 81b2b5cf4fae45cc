package recovery

import (
	"errors"
	"testing"
	"time"

	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestAnUntriedPointIsReportedIfItWaitsLongOrCannotBeTried(t *testing.T) {
	now := time.Now()
	var ds Drills
	codeOf := func(t workerapi.Trial) string {
		return trialReason("web", "beta", ds.trialOn("beta", workerapi.KeptPoints{Workload: "web", Trial: t}), now).Code
	}
	waits := workerapi.Trial{State: workerapi.TrialNone, Since: now}
	for trial, want := range map[workerapi.Trial]string{
		{}:                             "",
		{State: workerapi.TrialPassed}: "",
		{State: workerapi.TrialFailed}: reason.PointUnrestorable,
		waits:                          "",
		{State: workerapi.TrialNone, Since: now.Add(-2 * untriedFor)}: reason.PointUntried,
	} {
		if got := codeOf(trial); got != want {
			t.Errorf("%+v is reported as %q", trial, got)
		}
	}
	for range maxTries {
		ds.orders.note(keptOn{"beta", "web"}, workerapi.Trial{}, errors.New("there is no room"))
	}
	if got := codeOf(waits); got != reason.PointUntried {
		t.Errorf("a point that cannot be tried is reported as %q", got)
	}
}
