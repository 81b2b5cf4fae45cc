package api

import (
	"drover/engine"
	"drover/engine/track"
)

// MayBeLean reports whether a move with these options and source engine can manage with workload.LeanNeed. That
// requires a lazy dump, and filling while the tree runs.
func (o MoveOptions) MayBeLean(source engine.Features) bool {
	tracker, _ := track.Choose(source, o.Tracker) // an unusable tracker fails the move anyway
	return source.LazyPages && o.Fill != FillHeld && tracker != "softdirty"
}
