package recovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/workload"
)

func TestFailoverLeavesAWorkloadToItsBootingHostForOneLease(t *testing.T) {
	for _, c := range []struct {
		what       string
		life       record.Life
		restarts   bool
		holdOutput bool
		after      time.Duration
		want       bool
	}{
		{"its host will start it", record.Lost, true, false, 14 * time.Second, true},
		{"its host takes too long", record.Lost, true, false, 15 * time.Second, false},
		{"the clock was set back", record.Lost, true, false, -time.Hour, false},
		{"its host will not start it", record.Lost, false, false, 0, false},
		{"its output is held", record.Lost, true, true, 0, false},
		{"it has crashed, and its lease counts", record.Exited, true, false, 0, false},
	} {
		w := record.Workload{
			Life: c.life, Since: time.Unix(1e9, 0), End: &workload.End{Restarting: c.restarts},
			Protection: &api.Protection{Lease: 15 * time.Second, HoldOutput: c.holdOutput},
		}
		if got := AwaitsBoot(w, w.Since.Add(c.after)); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}
