package drive

import (
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestACopyMadeByCRIUsPreDumpIsNeverCommitted(t *testing.T) {
	for _, c := range []struct {
		tracker string
		ownBits bool
		want    string
	}{{"wp", false, ""}, {"hash", false, ""}, {"softdirty", true, ""}, {"softdirty", false, reason.HostFailed}} {
		by := func(s *workerapi.SessionState) { s.Progress.Tracker, s.Progress.DirtyBits = c.tracker, c.ownBits }
		for _, v := range []View{
			view(migration.Copying, source(workerapi.StepOpen, by), target(workerapi.StepOpen)),
			view(migration.Frozen, source(workerapi.StepFrozen, by), target(workerapi.StepHeld)),
		} {
			if why := v.hopeless(); why.Code != c.want {
				t.Errorf("%+v, %s: the reason to abort is %+v", c, v.Migration.Phase, why)
			}
		}
	}
}
