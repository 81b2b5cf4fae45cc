package doctor

import (
	"slices"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// Frozen makes the last checks on a tree that is frozen for a dump. It fails if the tree has state that CRIU would dump
// without an error, but not restore. That state may have appeared since the inspection and may go away again, so the
// error is an engine.ErrMoment. held is true if this tree will still exist, with its locks, while the copy is restored.
func Frozen(spec workload.Spec, t engine.Tree, held bool) error {
	return frozen(spec, t, held, inject.Supported)
}

// frozen implements Frozen. injects says whether a restore on this architecture can inject system calls.
func frozen(spec workload.Spec, t engine.Tree, held, injects bool) error {
	in := newInspection(spec)
	if err := in.processes.ListFrozen(t); err != nil || len(in.tree.Procs) == 0 { // the dump itself reports a tree that is gone
		return err
	}
	f := &check.Findings{}
	in.processes.CheckOrphans(f)
	if p, found := inLostSession(in.tree); found {
		_ = p.Complete() // only for its pid in the message
		f.Refuse(lostSession.Check, lostSession.Fix, "process %s %s", p.Owns(""), lostSession.Detail)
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
