package api

import "drover/engine"

// MayBeLean says whether a move with these options, from a host with that engine, can do with workload.LeanNeed: the
// memory must stay out of the images, and be filled in while the tree runs.
func (o MoveOptions) MayBeLean(source engine.Features) bool {
	return source.LazyPages && o.Fill != FillHeld && o.Tracker != "softdirty"
}
