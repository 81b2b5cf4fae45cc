package moves

import (
	"drover/engine"
	"drover/engine/track"
	workerapi "drover/worker/api"
)

// withSafeTracker names the tracker for a source that could otherwise choose CRIU's pre-dump, which can miss changed
// pages. Only a worker of an older release reports SoftDirty.
func withSafeTracker(o workerapi.MoveOptions, source engine.Features) workerapi.MoveOptions {
	if !source.SoftDirty || o.IsCold() {
		return o
	}
	if name, err := track.Choose(source, o.Tracker); err == nil { // else the source refuses it with the same error
		o.Tracker = name
	}
	return o
}
