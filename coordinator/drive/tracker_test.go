package drive

import (
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestACopyMadeBySoftDirtyIsNeverCommitted(t *testing.T) {
	for tracker, want := range map[string]string{"wp": "", "hash": "", "softdirty": reason.HostFailed} {
		by := func(s *workerapi.SessionState) { s.Progress.Tracker = tracker }
		for _, v := range []View{
			view(migration.Copying, source(workerapi.StepOpen, by), target(workerapi.StepOpen)),
			view(migration.Frozen, source(workerapi.StepFrozen, by), target(workerapi.StepHeld)),
		} {
			if why := v.hopeless(); why.Code != want {
				t.Errorf("%s, %s: the reason to abort is %+v", tracker, v.Migration.Phase, why)
			}
		}
	}
}
