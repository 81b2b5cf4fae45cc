package record

import (
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestTheStepsOfAPauseAreRecordedFromFormat9(t *testing.T) {
	for format, want := range map[int]bool{8: false, 9: true} {
		b := at(t, migration.Committed)
		b.Format = format
		released := step(migration.Committed, 2, migration.EvReleased)
		released.Pause.Source = []workerapi.PauseStep{{Name: "dump", Took: time.Millisecond}}
		if got := b.do(released).json(); strings.Contains(got, `"pause"`) != want {
			t.Errorf("format %d: %s", format, got)
		}
	}
}
