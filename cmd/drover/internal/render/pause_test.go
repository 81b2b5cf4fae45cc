package render

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestAMoveShowsWhereItsPauseWent(t *testing.T) {
	const ms = time.Millisecond
	source := []workerapi.PauseStep{{Name: "dump", Took: 30 * ms}, {Name: "network", Took: 5 * ms, Concurrent: true}}
	target := []workerapi.PauseStep{{Name: "restore", Took: 50 * ms}}
	shown := func(p api.Pause) string {
		var out strings.Builder
		Migration{Source: "alpha", Target: "beta", Blackout: 100 * ms, Pause: p}.WriteText(&out)
		return strings.Join(strings.Fields(out.String()), " ")
	}
	for want, p := range map[string]api.Pause{
		"dump alpha 30ms network alpha 5ms during the dump restore beta 50ms other 20ms": {Source: source, Target: target},
		"other 50ms transfer, verdict and release, and all steps on alpha":               {Target: target},
	} {
		if got := shown(p); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
	if got := shown(api.Pause{}); strings.Contains(got, "PAUSE") {
		t.Errorf("a move between older workers has the table: %s", got)
	}
}
