package plans

import (
	"strings"
	"testing"

	"drover/internal/model/workload"
)

func TestAHostWithTheLongestNameHasAShutdownPlan(t *testing.T) {
	if err := workload.ValidName("plan", shutdownPlan(strings.Repeat("a", 63))); err != nil {
		t.Error(err)
	}
}
