package recovery

import (
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestWhatIsKeptOfADrillIsShort(t *testing.T) {
	long := strings.Repeat("é", 5000)
	said := slices.Repeat([]workerapi.ProbeResult{{Said: long}}, 20)
	r := brief(workerapi.DrillReport{Error: long, Next: long, Probes: said})
	if len(r.Error) > briefError || len(r.Next) > briefError {
		t.Errorf("its error has %d bytes, and what to do %d", len(r.Error), len(r.Next))
	}
	if len(r.Probes) != api.MaxProbes || len(r.Probes[9].Said) > briefSaid {
		t.Errorf("%d probes have said %d bytes each", len(r.Probes), len(r.Probes[0].Said))
	}
}
