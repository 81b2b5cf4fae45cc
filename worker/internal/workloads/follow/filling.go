package follow

import (
	"fmt"
	"time"

	"drover/internal/errs"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/tree"
	"drover/worker/internal/workloads/registry"
)

// watchFilling shows a stalled filler in the workload's status, until filling ends. Unlike in a migration the tree is
// not killed: there is no source to reclaim, and the filler continues when the restore point's disk responds.
func (fo *Follower) watchFilling(e *registry.Entry) {
	ails := false
	err := snapshot.FillerOf(fo.Here, e.Name).Await(fo.Registry.Context(), snapshot.LookRunning, func(f tree.Filling, still time.Duration) (bool, error) {
		switch stands := still >= tree.StillFor; {
		case stands && !ails:
			what := snapshot.StandsStill(f, still)
			fo.Log.Error("a restored tree does not get its memory", "workload", e.Name, "error", what)
			e.SetTrouble(what + fmt.Sprintf("; see the disk that has its restore point, or begin again: `drover stop %s`, `drover recover %s`", e.Name, e.Name))
		case !stands && ails:
			e.SetTrouble("")
		default:
			return false, nil
		}
		ails = !ails
		return false, nil
	})
	if ails {
		e.SetTrouble("")
	}
	if err == nil || errs.KindOf(err) != errs.Failed { // else the tree is about to end
		e.Filling.Store(false)
	}
}

// AwaitFilled waits until a restored workload's filler has finished or failed. Until then its restore point must not change.
func (fo *Follower) AwaitFilled(name string) {
	_ = snapshot.FillerOf(fo.Here, name).Filled(fo.Registry.Context()) // the keeper kills the tree if the filler fails
}
