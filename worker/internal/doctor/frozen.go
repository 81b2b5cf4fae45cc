package doctor

import (
	"slices"

	"drover/engine"
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/doctor/processes"
)

// Frozen fails if a tree that is being dumped has what CRIU dumps without an error, but does not bring back. The tree
// may have come by it since its inspection, so the error is an engine.ErrMoment. held says that it will still exist
// while its copy is restored.
func Frozen(spec workload.Spec, t engine.Tree, held bool) error {
	return frozen(spec, t, held, inject.Supported)
}

// frozen is Frozen on a machine whose restores can, or cannot, inject calls.
func frozen(spec workload.Spec, t engine.Tree, held, injects bool) error {
	in := newInspection(spec)
	if err := in.processes.ListFrozen(t); err != nil || len(in.tree.Procs) == 0 { // the dump tells of a tree that is gone
		return err
	}
	f := &base.Findings{}
	in.processes.CheckOrphans(f)
	if p, found := processes.InLostSession(in.tree); found {
		_ = p.Complete() // only for its pid in the message
		f.Refuse(processes.LostSession.Check, processes.LostSession.Fix, "process %s %s", p.Has(""), processes.LostSession.Detail)
	}
	in.ipc.CheckFrozen(f)
	if held = held && in.locks.MayReachOtherHosts(); held || !injects {
		in.tree.CanInject = injects
		for i := range in.tree.Procs {
			in.locks.NoteFrozen(&in.tree.Procs[i])
		}
		if held {
			in.locks.CheckUnmovable(f)
		}
		in.tree.CheckInjection(f)
	}
	if i := slices.IndexFunc(f.List, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }); i >= 0 {
		return errs.New(errs.Refused, "%s: %w", f.List[i].Detail, engine.ErrMoment).WithNext("%s", f.List[i].Mend)
	}
	return nil
}
