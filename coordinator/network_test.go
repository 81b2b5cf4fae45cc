package coordinator

import (
	"testing"

	"drover/internal/compat"
	workerapi "drover/worker/api"
)

func TestAnOlderTargetDoesNotDropANetworkSilently(t *testing.T) {
	tuned := workerapi.Inventory{NetworkSettings: []string{"sysctls"}}
	for format, warnings := range map[int]int{networkFormat - 1: 1, networkFormat: 0} {
		if got := networkNotKept(tuned, workerapi.HostFacts{Format: format}); len(got) != warnings {
			t.Errorf("for a target of format %d: %v", format, got)
		}
	}
	if _, err := compat.At(workerapi.Inventory{Network: []byte("{}")}, networkFormat-1); err == nil {
		t.Error("an older target is asked to take a tree without its firewall")
	}
}
