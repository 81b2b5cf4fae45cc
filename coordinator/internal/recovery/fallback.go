package recovery

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
)

// takenAddresses returns why a workload is to start afresh after a recovery that has failed with err, or "" if it is not.
func (rc *Recovery) takenAddresses(name string, err error) string {
	why := errs.About(err, errs.AddressesLost)
	if w, unknown := rc.node.Workload(name); why == "" || unknown != nil || !rc.protection.MayStartAfresh(w) {
		return ""
	}
	return why
}

// recoverOrStart is recoverOnce, and falls back to the point's files if containers cannot keep their addresses.
func (rc *Recovery) recoverOrStart(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	out, err := rc.recoverOnce(ctx, name, o)
	why := rc.takenAddresses(name, err)
	if why == "" || o.FilesOnly || o.Final == migration.Stopped {
		return out, err
	}
	rc.node.Log.Warn("a recovery falls back to the point's files", "workload", name, "reason", why)
	o.FilesOnly = true
	out, err = rc.recoverOnce(ctx, name, o)
	out.Workload.Status.Notes = append(out.Workload.Status.Notes, "it was started afresh on the point's files, because "+why)
	return out, err
}
