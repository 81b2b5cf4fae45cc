package track

import (
	"context"
	"time"

	"drover/engine"
	"drover/engine/image"
)

// Tracker finds the changed pages of a running tree, round by round. It holds the tree up only briefly (see
// RoundStats.Stopped) and never changes it. It may report unchanged pages. A write during a round appears in the next round. Only an Exact
// tracker can tell which pages the final dump may skip. A Tracker is not safe for concurrent use.
type Tracker interface {
	// Name returns "hash", "softdirty" or "wp".
	Name() string
	// Round calls emit for every page that may have changed since the previous Round, or for all pages the first time.
	// Each call passes up to 256 consecutive pages, and data is valid only during the call. Round handles processes
	// that started or exited since. It stops at emit's first error and returns it.
	Round(ctx context.Context, emit func(s image.Space, addr uint64, data []byte) error) (RoundStats, error)
	// Close stops tracking and leaves no trace in the tree.
	Close() error
}

// Exact is a Tracker that can tell which emitted pages are still current once the tree is frozen.
//
// Each round emits the pages found by the previous round again, because a device or another process may have been
// writing to them. For the same reason, the pages found by the last round count as changed. A small last round
// therefore leaves little for the blackout.
type Exact interface {
	Tracker
	// Changed returns the pages that the tree changed between the last Round and the freeze. The caller must keep every
	// thread stopped from before the call until it has read those pages. Either cgroup.freeze does that, or CRIU, which
	// has stopped the tree by the time it sends its query-ext-files notification.
	//
	// Changed has no side effects: it can be repeated and does not affect later rounds. It takes a few milliseconds per
	// GiB. After an error, or before the first Round, every page counts as changed.
	Changed(ctx context.Context) (*Changes, error)
}

// RoundStats summarizes a round, with the processes that it has found gone.
type RoundStats struct {
	engine.RoundReport
	// Gone lists the spaces of processes that exited since earlier rounds read them. Their pages are no longer needed.
	Gone []image.Space
}

// stop counts a stop of the tree.
func (st *RoundStats) stop(d time.Duration) {
	st.Stops, st.AllStopped, st.Stopped = st.Stops+1, st.AllStopped+d, max(st.Stopped, d)
}
