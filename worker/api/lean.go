package api

import (
	"drover/engine"
	"drover/engine/track"
)

// MayBeLean says whether a move with these options, from a host with that engine, can do with workload.LeanNeed: the
// memory must stay out of the images, and be filled in while the tree runs.
func (o MoveOptions) MayBeLean(source engine.Features) bool {
	tracker, _ := track.Choose(source, o.Tracker) // a move with one that does not work fails anyway
	return source.LazyPages && o.Fill != FillHeld && tracker != "softdirty"
}
