package worker

import (
	"testing"

	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

func TestAWorkerThatKnowsOnlyOldAddressesFollowsTheLeadersDirections(t *testing.T) {
	c := newCluster(t)
	c.work("alpha")
	c.coordinateAt("c1:7301")
	told := workerapi.Directions{Coordinators: []string{"c1:7301"}}
	if err := rpc.Call(t.Context(), c.pool.HTTP("alpha:7202", "worker:alpha"), "POST", workerapi.DirectionsPath, told, nil); err != nil {
		t.Fatal(err)
	}
	c.until("a heartbeat", func() bool { c.record.mu.Lock(); defer c.record.mu.Unlock(); return c.record.heard > 0 })
}
