package api

import (
	"time"

	workerapi "drover/worker/api"
)

// Pause says where the pause of a live move went: it lists the longest steps on each host. A list is empty if the host's
// worker has restarted during the move.
type Pause struct {
	Source []workerapi.PauseStep `json:"source,omitempty"`
	Target []workerapi.PauseStep `json:"target,omitempty"`
}

// Rest returns the part of a move's measured pause that no listed step accounts for. If both hosts have reported, it is
// mostly the transfer of the last pages and the images, the coordinators' verdict, and the release of the tree.
func (p Pause) Rest(measured time.Duration) time.Duration {
	for _, steps := range [][]workerapi.PauseStep{p.Source, p.Target} {
		for _, s := range steps {
			if !s.Concurrent {
				measured -= s.Took
			}
		}
	}
	return max(0, measured)
}
