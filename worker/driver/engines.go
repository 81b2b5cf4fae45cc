package driver

import (
	"drover/engine"
	"drover/worker/hooks"
	"drover/worker/records"
	"drover/worker/resources"
)

// DumpEngine returns the engine for all dumps of r's tree: its keeper, with the hooks of every tree and those of the
// driver. check, which may be nil, fails if the frozen tree could not be restored.
func (d Driver) DumpEngine(h *resources.Host, r records.Record, keeper engine.Engine, check func(engine.Tree) error) engine.Engine {
	list := func() []hooks.Dump { return append(treeDumpHooks(h, r, check), d.Source.DumpHooks(h, r)...) }
	return hooks.Engine{Engine: keeper, DumpHooks: list, Log: h.Log.With("workload", r.Spec.Name)}
}

// RestoreEngine returns the engine for all restores of r's tree: its keeper, with the hooks of every tree and those of the
// Arrival. missed, which may be nil, receives the limits and priorities that this host could not apply.
func RestoreEngine(h *resources.Host, r records.Record, a Arrival, keeper engine.Engine, missed *[]string) engine.Engine {
	list := func() []hooks.Restore { return append(treeRestoreHooks(h, r, missed), a.RestoreHooks()...) }
	return hooks.Engine{Engine: keeper, RestoreHooks: list, Log: h.Log.With("workload", r.Spec.Name)}
}
