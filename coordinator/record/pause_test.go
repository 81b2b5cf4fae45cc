package record

import (
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

func TestTheStepsOfAPauseAreRecorded(t *testing.T) {
	b := at(t, migration.Committed)
	b.Format = protocol.Current
	released := step(migration.Committed, 2, migration.EvReleased)
	released.Pause.Source = []workerapi.PauseStep{{Name: "dump", Took: time.Millisecond}}
	if got := b.do(released).json(); !strings.Contains(got, `"pause"`) {
		t.Errorf("the record is %s", got)
	}
}
