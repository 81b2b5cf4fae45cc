package resources

import (
	"context"
	"sync"
	"time"

	"drover/internal/wait"
	"drover/worker/network/sockets"
	"drover/worker/tree/cgroup"
)

// catchUpTime is how long a tree keeps its enlarged UDP buffers.
const catchUpTime = 10 * time.Second

// grownBuffers is one enlargement of a tree's UDP buffers.
type grownBuffers struct{ shrink func() }

// GrowUDPBuffers enlarges the receive buffers of a tree's UDP sockets for a while, because the datagrams that have waited
// in a blackout arrive all at once. A failure only loses datagrams, and is logged.
func (h *Host) GrowUDPBuffers(name string, g cgroup.Group) {
	pids, err := g.Pids()
	var back func([]int) error
	if err == nil {
		back, err = sockets.GrowUDPBuffers(pids)
	}
	if err != nil {
		h.Log.Warn("datagrams that have waited for a workload may be lost", "workload", name, "error", err)
	}
	if back == nil {
		return
	}
	grown := &grownBuffers{sync.OnceFunc(func() {
		if pids, err := g.Pids(); err == nil {
			_ = back(pids) // a larger buffer does no harm
		}
	})}
	h.udpBuffers.Store(name, grown)
	h.Go(func(ctx context.Context) {
		wait.Sleep(ctx, catchUpTime)
		grown.shrink()
		h.udpBuffers.CompareAndDelete(name, grown)
	})
}

// ShrinkUDPBuffers undoes GrowUDPBuffers at once, so that a dump finds the program's own sizes.
func (h *Host) ShrinkUDPBuffers(name string) {
	if grown, ok := h.udpBuffers.Load(name); ok {
		grown.(*grownBuffers).shrink()
	}
}
