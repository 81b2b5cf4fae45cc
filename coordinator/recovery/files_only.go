package recovery

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// startsAfresh reports whether a recovery has to start the workload on a point's files, because the point has no processes.
// It never starts one that is to stay stopped: the host refuses that recovery.
func startsAfresh(p api.Point, final migration.FinalState) bool {
	return p.Contents.FilesOnly != "" && final != migration.Stopped
}

// failedStart returns an error if a workload has not come up on the files of a point.
func failedStart(w api.Workload) error {
	if end := w.Status.End; end != nil && end.Failed() {
		return errs.New(errs.Failed, "%s has its files back on %s, but did not start: %s", w.Name, w.Owner, end).
			WithNext("%s; then: drover start %s", workload.WhereCauseIs(w.Spec, end, w.Owner), w.Name)
	}
	return nil
}

// adviseFilesOnly adds the advice to use --files-only to the error of a recovery whose processes could not be restored.
func adviseFilesOnly(err error, name string, o api.RecoverOptions) error {
	if !workerapi.IsUnrestorable(err) {
		return err
	}
	command := "drover recover " + name + " --files-only"
	if !o.Point.IsZero() {
		command += " --point " + o.Point.UTC().Format(time.RFC3339Nano)
	}
	if o.To != "" {
		command += " --to " + o.To
	}
	if o.Off != "" {
		command += " --off " + o.Off + " --reason " + workload.ShellWord(o.Reason)
	}
	first := errs.NextOf(err)
	if first != "" {
		first += "; or "
	}
	return errs.New(errs.KindOf(err), "%w", err).WithNext("%sstart it afresh on the point's files, without its memory: %s", first, command)
}
