package sockets

import (
	"testing"

	"drover/engine"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/supervisor"
)

func TestALogThatNobodyTakesOnTheTargetIsNamed(t *testing.T) {
	inv := workerapi.Inventory{Options: engine.Options{Outlets: []engine.Outlet{{Inode: 7, Path: supervisor.JournalStream}}}}
	for _, there := range []bool{true, false} {
		f := &base.Findings{}
		dst := socketsTarget{logSockets: map[string]bool{supervisor.JournalStream: there}}
		dst.CheckLogSockets(f, inv)
		if len(f.List) != 1 || (f.List[0].Verdict == workerapi.Go) != there {
			t.Errorf("with a journal (%t): %+v", there, f.List)
		}
	}
}
