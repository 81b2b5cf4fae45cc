package worker

import (
	"cmp"
	"context"
	"slices"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/snapshot"
)

// surveyOf lists this host's trees, migrations and restore points for the workloads that wanted selects. keys limits
// the number of wrapped (encrypted) keys for each workload.
func (a *Agent) surveyOf(ctx context.Context, wanted func(name string) bool, keys int) (out workerapi.Survey, err error) {
	out.Generation = a.generation.Newest()
	out.Key = pki.Format(a.certs.Identity().Signer.PublicKey())
	out.Points = slices.DeleteFunc(a.pointStore.Summary(), func(k workerapi.KeptPoints) bool { return !wanted(k.Workload) })
	out.Routes = a.router.Known()
	if a.ownsMachine() {
		out.Decisions = a.services.Local().Decisions()
	}
	out.Sources = map[string]string{}
	out.Wrapped = map[string][]recoverykey.Wrapped{}
	for _, k := range out.Points {
		if all := a.pointStore.Points(k.Workload); len(all) > 0 {
			out.Sources[k.Workload] = all[0].Source
		}
		all := a.pointStore.WrappedKeys(k.Workload)
		out.Wrapped[k.Workload] = all[:min(len(all), keys)]
	}
	if out.Parts, err = a.Survey(ctx); err == nil {
		out.Workloads, err = a.Workloads(ctx)
	}
	out.Parts = slices.DeleteFunc(out.Parts, func(p workerapi.Part) bool { return !wanted(p.Spec.Name) })
	out.Workloads = slices.DeleteFunc(out.Workloads, func(st workload.Status) bool { return !wanted(st.Name) })
	out.Taking = map[string]recoverykey.Wrapped{}
	out.TreeEpochs = map[string]migration.Epoch{}
	for _, st := range out.Workloads {
		if wrapped := a.guard.WrappedKey(st.Name); len(wrapped) > 0 {
			out.Taking[st.Name] = wrapped
		}
		if epoch := a.services.TreeEpoch(st.Name); epoch < st.Epoch {
			out.TreeEpochs[st.Name] = epoch
		}
	}
	return out, err
}

// maxWrapped is how many wrapped keys of one workload fit a reply. The newest alone opens all points, unless it is
// damaged or for another recovery key.
const maxWrapped = 64

// Remains implements workerapi.Calls.
func (a *Agent) Remains(ctx context.Context, name string) (out workerapi.Remains, err error) {
	out.Survey, err = a.surveyOf(ctx, func(has string) bool { return has == name }, maxWrapped)
	out.Frozen = slices.ContainsFunc(out.Workloads, func(st workload.Status) bool { return st.Cgroup != "" && freezer.Lapsed(st.Cgroup) })
	return out, err
}

// PointSpec implements workerapi.Calls.
func (a *Agent) PointSpec(ctx context.Context, name string, key keyring.Secret) (workload.Spec, error) {
	var first error
	for _, p := range a.pointStore.Points(name) {
		spec, err := a.specOf(ctx, p, key)
		if err == nil || ctx.Err() != nil {
			return spec, err
		}
		first = cmp.Or(first, err)
	}
	if first == nil {
		first = errs.New(errs.NotFound, "host %s keeps no restore point of %s", a.cfg.Name, name)
	}
	return workload.Spec{}, first
}

func (a *Agent) specOf(ctx context.Context, p workerapi.Point, key keyring.Secret) (workload.Spec, error) {
	at, release, err := a.pointStore.Use(p.Dir, key)
	if err != nil {
		return workload.Spec{}, err
	}
	defer release()
	dir, m, err := snapshot.Open(ctx, at, key)
	if err != nil {
		return workload.Spec{}, err
	}
	dir.Close()
	return m.Spec, nil
}

// StoreBackup implements workerapi.Calls.
func (a *Agent) StoreBackup(_ context.Context, piece workerapi.BackupPiece) (string, error) {
	return a.backups.Add(piece)
}
