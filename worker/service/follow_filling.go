package service

import (
	"fmt"
	"time"

	"drover/internal/errs"
	"drover/worker/snapshot"
	"drover/worker/tree"
)

// watchFilling watches the filler, the process that copies memory from a restore point into a tree that runs already.
// If the filler stalls, the workload's status says so. Unlike in a migration the tree is not killed: there is no source
// to go back to, and the filler continues when the restore point's disk responds.
func (fo *Follower) watchFilling(e *Entry) {
	reported := false
	err := snapshot.FillerOf(fo.Here, e.Name).Await(fo.Registry.Context(), snapshot.PollRunning, func(f tree.Filling, still time.Duration) (bool, error) {
		switch stalled := still >= tree.StillFor; {
		case stalled && !reported:
			what := snapshot.StandsStill(f, still)
			fo.Log.Error("a restored tree does not get its memory", "workload", e.Name, "error", what)
			e.SetTrouble(what + fmt.Sprintf("; see the disk that has its restore point, or begin again: `drover stop %s --signal 9`, `drover recover %s`", e.Name, e.Name))
		case !stalled && reported:
			e.SetTrouble("")
		default:
			return false, nil
		}
		reported = !reported
		return false, nil
	})
	if reported {
		e.SetTrouble("")
	}
	if err == nil || errs.KindOf(err) != errs.Failed { // else the tree is about to end
		e.Filling.Store(false)
	}
}

// AwaitFilled waits until a restored workload's filler has finished or failed. Until then its restore point must not
// change.
func (fo *Follower) AwaitFilled(name string) {
	_ = snapshot.FillerOf(fo.Here, name).Filled(fo.Registry.Context()) // the keeper kills the tree if the filler fails
}
