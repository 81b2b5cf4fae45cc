package driver

import (
	"drover/engine"
	"drover/worker/hooks"
	"drover/worker/records"
	"drover/worker/resources"
)

// The files treestate*.go have the hooks that every process tree gets, whatever its kind. They save and restore what CRIU
// leaves out: limits and priorities, the configuration of the network, and the state of connections outside their
// sockets.
//
// Start with treeDumpHooks and treeRestoreHooks. Package hooks decides their order.

// treeDumpHooks returns the hooks for one dump of r's tree. check, which may be nil, fails if the frozen tree could not be
// restored.
func treeDumpHooks(h *resources.Host, r records.Record, check func(engine.Tree) error) []hooks.Dump {
	all := []hooks.Dump{dumpSettings(), dumpNetwork(h, r.Spec), dumpExternalConnections(h, r)}
	if addr, ok := r.Spec.Routed(); ok && h.Router != nil {
		all = append(all, dumpGateways(h, r, addr))
	}
	if check != nil {
		all = append(all, hooks.Dump{Name: hooks.CheckFrozen, WhileFrozen: func(req engine.DumpRequest) error { return check(req.Tree) }})
	}
	return all
}

// treeRestoreHooks returns the hooks for one restore of r's tree. missed, which may be nil, receives the limits and priorities
// that this host could not apply.
func treeRestoreHooks(h *resources.Host, r records.Record, missed *[]string) []hooks.Restore {
	all := []hooks.Restore{
		restoreSettings(h, r, missed),
		restoreConnections(h, r.Spec),
		restoreNetwork(h, r.Spec),
		restoreExternalConnections(h, r.Spec),
	}
	if addr, ok := r.Spec.Routed(); ok && h.Router != nil {
		all = append(all, restoreGateways(h, r, addr))
	}
	return all
}
