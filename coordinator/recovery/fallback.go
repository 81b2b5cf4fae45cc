package recovery

import (
	"cmp"
	"context"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// A recovery that cannot restore the processes starts the workload on the point's files. Each try is a recovery of its
// own, at a new epoch, and begins only when the host of the last one has said that it runs nothing.

// failedRestores counts the tries of one recovery at which the processes could not be restored.
type failedRestores struct {
	count int
	why   string // of the last
}

// note counts err if a start on the point's files would avoid it, and reports whether it has. Damage is none of those: another
// copy of the point may be intact.
func (f *failedRestores) note(err error) bool {
	if !workerapi.IsUnrestorable(err) && !errs.Has(err, errs.AddressesLost) || workerapi.DamageIn(err) != "" {
		return false
	}
	f.count++
	f.why = node.Short(cmp.Or(errs.About(err, errs.Unrestorable), errs.About(err, errs.AddressesLost), err.Error()))
	return true
}

// fallback returns why a workload with that protection is to start on its files now, or "". Each host with a copy gets one
// try, and a transient failure gets a second.
func (f failedRestores) fallback(p *api.Protection) string {
	if f.count < 2 || p != nil && f.count < p.Copies || keepsMemory(p) {
		return ""
	}
	return f.why
}

// keepsMemory reports whether a protection rules an unasked start on the files out. Held output promises that nothing is lost
// which a client has seen, also of the memory.
func keepsMemory(p *api.Protection) bool { return p != nil && p.HoldOutput && !p.OrFilesOnly }

// recoverOrStart is recoverOnce, and falls back to the point's files.
func (rc *Recovery) recoverOrStart(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	var failed failedRestores
	for {
		out, err := rc.recoverOnce(ctx, name, o, "")
		w, unknown := rc.node.Workload(name)
		if o.FilesOnly || !failed.note(err) || unknown != nil || ctx.Err() != nil {
			return out, err
		}
		all := append(rc.otherMembers(w), w)
		if o.Final == migration.Stopped || slices.ContainsFunc(all, func(m record.Workload) bool { return keepsMemory(m.Protection) }) {
			return out, adviseFilesOnly(err, name, o)
		}
		why := failed.fallback(w.Protection)
		if why == "" {
			continue
		}
		o.FilesOnly = true
		out, afresh := rc.recoverOnce(ctx, name, o, why)
		if afresh != nil && out.Workload.Name == "" {
			afresh = errs.New(errs.KindOf(afresh), "its processes cannot be restored (%s), nor can it start on the point's files: %w", why, afresh).
				WithNext("%s", cmp.Or(errs.NextOf(err), errs.NextOf(afresh)))
		}
		return out, afresh
	}
}
