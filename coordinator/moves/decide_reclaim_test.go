package moves

import (
	"strings"
	"testing"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

func TestAReclaimPointsToALogThatOutlastsIt(t *testing.T) {
	for code, want := range map[string]string{reason.KilledOnTarget: "journalctl -e", reason.HostRebooted: "--boot=-1"} {
		v := view(migration.Released)
		acts := v.goBack(reason.New(code, "it is dead"))
		if step, _ := acts[0].Change.(record.Step); !strings.HasSuffix(step.Next, want) {
			t.Errorf("after %s it does %+v", code, acts)
		}
	}
}
