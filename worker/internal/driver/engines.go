package driver

import (
	"drover/engine"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
)

// DumpEngine returns the engine for all dumps of r's tree.
func (d Driver) DumpEngine(h *resources.Host, r records.Record, keeper engine.Engine, check func(engine.Tree) error) engine.Engine {
	return d.Source.Dumper(h, r, treestate.Dumper(h, r, keeper, check))
}

// RestoreEngine returns the engine for all restores of r's tree.
func RestoreEngine(h *resources.Host, r records.Record, a Arrival, keeper engine.Engine, missed *[]string) engine.Engine {
	e := treestate.NewRestorer(h, r, a.Engine(keeper))
	if e.Missed = missed; missed == nil {
		e.Missed = new([]string)
	}
	return e
}
