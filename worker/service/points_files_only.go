package service

import (
	"cmp"
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/records"
)

// A workload that cannot be dumped gets restore points with only its files. A point that fails ends its Taker, so the
// next one asks the doctor again. What the doctor does not know shows as a refused dump, which is remembered for a while.

// doctorShare is how many times as long as a look of the doctor a Taker of such points waits for the next.
const doctorShare = 100

// refusalHolds is how long after a refused dump the points have only files, before a dump is tried again.
const refusalHolds = time.Minute

// refusal is a dump that was refused.
type refusal struct {
	pid int // of the tree
	at  time.Time
	why string
}

// noteFailure remembers the error of a freeze, if it says that the tree cannot be dumped.
func (t *Taker) noteFailure(err error) {
	if errs.KindOf(err) == errs.Refused && !t.FilesOnly() {
		t.svc.host.refusals.Store(t.svc.Name, refusal{pid: t.Record.Pid, at: time.Now(), why: err.Error()})
	}
}

// recentRefusal returns why the last dump of r's tree was refused, or "" if that no longer holds.
func (svc *Service) recentRefusal(r records.Record) string {
	stored, _ := svc.host.refusals.Load(r.Spec.Name)
	if last, has := stored.(refusal); has && last.pid == r.Pid && time.Since(last.at) < refusalHolds {
		return last.why
	}
	svc.host.refusals.Delete(r.Spec.Name)
	return ""
}

// whyFilesOnly says why the points of r's tree are to have no processes, or returns "".
func (svc *Service) whyFilesOnly(ctx context.Context, r records.Record) (string, error) {
	if r.Spec.IsContainer() {
		status := workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid, Cgroup: r.Place.Cgroup}
		report, err := svc.host.driver(r.Spec).Inspector.Examine(ctx, status)
		if err != nil || report == nil {
			return "", err
		}
		return report.Needs.FilesOnly, nil
	}
	if svc.host.cfg.Doctor == nil || !r.Spec.AllowsFilesOnly() || r.OutputHeld {
		return "", nil
	}
	inv, err := svc.host.cfg.Doctor(ctx, r.Spec.Name)
	return cmp.Or(inv.WhyFilesOnly(), svc.recentRefusal(r)), err
}

// checkStillUndumpable fails from time to time if a point has only files, and could have the processes again. A container's
// capture checks that by itself.
func (t *Taker) checkStillUndumpable(ctx context.Context) error {
	begun := time.Now()
	if !t.FilesOnly() || t.Record.Spec.IsContainer() || begun.Before(t.nextDoctor) {
		return nil
	}
	why, err := t.svc.whyFilesOnly(ctx, t.svc.Record())
	t.nextDoctor = begun.Add(min(doctorShare*time.Since(begun), searchWithin))
	if err == nil && why == "" {
		return errs.New(errs.Conflict, "its processes can be saved by now: the point is taken again")
	}
	return nil // its files are of use whatever keeps the doctor from looking
}
