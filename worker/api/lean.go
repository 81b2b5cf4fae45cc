package api

import "drover/engine"

// MayBeLean reports whether a move with these options and source engine can manage with workload.LeanNeed. That
// requires a lazy dump, and filling while the tree runs.
func (o MoveOptions) MayBeLean(source engine.Features) bool {
	return source.LazyPages && o.Fill != FillHeld
}
