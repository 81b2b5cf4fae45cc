package moves

import (
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestAMemberThatIsReadyWaitsForItsSet(t *testing.T) {
	now := time.Now()
	side := func(step workerapi.Step) Side {
		return Side{Known: true, Seen: now, Session: workerapi.SessionState{Step: step}}
	}
	acts := Next(View{
		Migration: record.Migration{Phase: migration.Copying, Deadline: now.Add(time.Hour), With: []migration.ID{"b"}, Ballot: &record.Step{}},
		Source:    side(workerapi.StepReady), Target: side(workerapi.StepOpen), Now: now, Mates: Mates{Awaited: []string{"b"}},
	})
	for _, a := range acts {
		if a.Do != Wake {
			t.Errorf("it goes on to %s", a.Do)
		}
	}
	if reason.Find(waits(acts), reason.WaitsForSet).Code == "" {
		t.Errorf("it waits for %v", waits(acts))
	}
}
