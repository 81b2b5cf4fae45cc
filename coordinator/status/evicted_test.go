package status

import (
	"testing"
	"time"

	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestPointsThatWereRemovedForRoomAreReportedForADay(t *testing.T) {
	now := time.Now()
	all := []workerapi.KeptPoints{{Workload: "web"}, {Workload: "db", Evicted: workerapi.Evicted{Count: 2, Last: now}}}
	if why := evicted("beta", all, now.Add(time.Hour)); len(why) != 1 || why[0].Code != reason.PointsEvicted {
		t.Errorf("after an hour: %v", why)
	}
	if why := evicted("beta", all, now.Add(25*time.Hour)); len(why) > 0 {
		t.Errorf("after a day: %v", why)
	}
}
