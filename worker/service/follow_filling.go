package service

import (
	"fmt"
	"time"

	"drover/internal/errs"
	"drover/worker/keeper"
	"drover/worker/restore"
)

// watchFilling watches the filler, the process that copies memory from a restore point into a tree that runs already.
// If the filler stalls, the workload's status says so. Unlike in a migration the tree is not killed: there is no source
// to go back to, and the filler continues when the restore point's disk responds.
func (svc *Service) watchFilling() {
	reported := false
	_, err := svc.filler().Await(svc.host.ctx, func(f keeper.Filling, still time.Duration) error {
		switch stalled := still >= restore.StillFor; {
		case stalled && !reported:
			what := restore.StandsStill(f, still)
			svc.host.log.Error("a restored tree does not get its memory", "workload", svc.Name, "error", what)
			svc.setTrouble(what + fmt.Sprintf("; see the disk that has its restore point, or begin again: `drover stop %s --signal 9`, `drover recover %s`", svc.Name, svc.Name))
		case !stalled && reported:
			svc.setTrouble("")
		default:
			return nil
		}
		reported = !reported
		return nil
	})
	if reported {
		svc.setTrouble("")
	}
	if err == nil || errs.KindOf(err) != errs.Failed { // else the tree is about to end
		svc.filling.Store(false)
	}
}

// Filled waits until a restored workload's filler has finished or failed. Until then its restore point must not
// change.
func (h *Host) Filled(name string) {
	_, _ = restore.FillerOf(h.here, name).Await(h.ctx, nil) // the keeper kills the tree if the filler fails
}

// filler returns the filler of the service's latest tree. It need not exist.
func (svc *Service) filler() restore.Filler { return restore.FillerOf(svc.host.here, svc.Name) }
