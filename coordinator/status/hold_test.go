package status

import (
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestABrokenHoldIsShownOnceAndBeforeItIsRecorded(t *testing.T) {
	thawed := workerapi.SessionState{HoldBroken: time.Now()}
	if got := holdReasons(record.Migration{}, thawed); len(got) != 1 || got[0].Code != reason.HoldBroken {
		t.Errorf("by the source's report: %v", got)
	}
	if got := holdReasons(record.Migration{Code: reason.HoldBroken}, thawed); got != nil {
		t.Errorf("beside the reason for its verdict: %v", got)
	}
	if got := holdReasons(record.Migration{}, workerapi.SessionState{}); got != nil {
		t.Errorf("of a sound move: %v", got)
	}
}
