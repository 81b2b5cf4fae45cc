package moves

import (
	"strings"
	"testing"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func thawed(s *workerapi.SessionState) { s.HoldBroken = t0 }

func TestAMoveWhoseSourceWasThawedIsNotCommitted(t *testing.T) {
	for name, reports := range map[string][]func(*View){
		"by its last report":         {source(workerapi.StepStaged, thawed)},
		"by one that was overtaken":  {source(workerapi.StepStaged, thawed), source(workerapi.StepStaged)},
		"by that of its next worker": {source(workerapi.StepStaged), source(workerapi.StepFrozen, thawed)},
	} {
		v := view(migration.Frozen, append(reports, target(workerapi.StepHeld))...)
		if got := words(Next(v)); !strings.HasPrefix(got, "record abort (w was thawed on a") {
			t.Errorf("%s: %s", name, got)
		}
		if v.answers()[0].HoldBroken.IsZero() {
			t.Errorf("%s: the record would not have it", name)
		}
	}
}
