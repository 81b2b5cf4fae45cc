package doctor

import (
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
)

func TestALogThatNobodyTakesOnTheTargetIsNamed(t *testing.T) {
	inv := workerapi.Inventory{Options: engine.Options{Outlets: []engine.Outlet{{Inode: 7, Path: supervisor.JournalStream}}}}
	for _, there := range []bool{true, false} {
		f := &check.Findings{}
		dst := socketsTarget{logSockets: map[string]bool{supervisor.JournalStream: there}}
		dst.CheckLogSockets(f, inv)
		if len(f.List) != 1 || (f.List[0].Verdict == workerapi.Go) != there {
			t.Errorf("with a journal (%t): %+v", there, f.List)
		}
	}
}
