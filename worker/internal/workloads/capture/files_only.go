package capture

import (
	"context"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/state/records"
)

// A workload that cannot be dumped gets restore points with only its files. A point that fails ends its Taker, so the
// next one asks the doctor again.

// doctorShare is how many times as long as a look of the doctor a Taker of such points waits for the next.
const doctorShare = 100

// whyFilesOnly says why the points of r's tree are to have no processes, or returns "".
func (ca *Capturer) whyFilesOnly(ctx context.Context, r records.Record) (string, error) {
	if r.Spec.IsContainer() {
		status := workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid, Cgroup: r.Place.Cgroup}
		report, err := drivers.For(r.Spec).Inspector.Examine(ctx, status)
		if err != nil || report == nil {
			return "", err
		}
		return report.Needs.FilesOnly, nil
	}
	if ca.Doctor == nil || !r.Spec.AllowsFilesOnly() || r.OutputHeld {
		return "", nil
	}
	inv, err := ca.Doctor(ctx, r.Spec.Name)
	return inv.WhyFilesOnly(), err
}

// checkStillUndumpable fails from time to time if a point has only files, and could have the processes again. A container's
// capture checks that by itself.
func (t *Taker) checkStillUndumpable(ctx context.Context) error {
	begun := time.Now()
	if !t.FilesOnly() || t.Record.Spec.IsContainer() || begun.Before(t.nextDoctor) {
		return nil
	}
	why, err := t.capturer.whyFilesOnly(ctx, t.e.Record())
	t.nextDoctor = begun.Add(min(doctorShare*time.Since(begun), searchWithin))
	if err == nil && why == "" {
		return errs.New(errs.Conflict, "its processes can be saved by now: the point is taken again")
	}
	return nil // its files are of use whatever keeps the doctor from looking
}
