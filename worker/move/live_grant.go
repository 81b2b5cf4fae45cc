package move

import (
	"context"
	"runtime/pprof"
	"strings"
	"sync"
	"time"

	"drover/internal/wait"
)

// A source makes rounds until its freeze is granted. From the grant on, the deadline of the cut-over runs and other moves of
// both hosts wait for their turn. So the round that is under way then no longer yields the CPUs.

// stalledAfter is how long a granted freeze may wait for the end of a round before the log shows what holds it up.
const stalledAfter = 10 * time.Second

// grant is the coordinators' permission to freeze.
type grant struct {
	given   <-chan struct{} // closed by it
	pending context.Context // done when it is given, or the rounds are called off
}

func (g grant) isGiven() bool {
	select {
	case <-g.given:
		return true
	default:
		return false
	}
}

// awaitGrant sets c.grant, and watches for a stall until stop is called.
func (c *precopy) awaitGrant(ctx context.Context, given <-chan struct{}) (stop func()) {
	ctx, end := context.WithCancel(ctx)
	pending, give := context.WithCancel(ctx)
	c.grant = grant{given, pending}
	var watching sync.WaitGroup
	watching.Go(func() {
		defer give()
		if wait.On(ctx, given) != nil {
			return
		}
		give()
		if wait.Sleep(ctx, stalledAfter) && !c.limits.Strict { // a strict move may wait for a quiet moment
			c.logStall()
		}
	})
	return func() {
		end()
		watching.Wait()
	}
}

// logStall logs where the stream and each goroutine are. Bytes that wait show that the target or the link is the cause.
func (c *precopy) logStall() {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder never fails
	stream := c.out.Progress()
	c.s.log.Warn("a round has not ended since the freeze was granted", "for", stalledAfter, "round", c.s.progress().Round+1,
		"waiting_bytes", stream.WaitingBytes, "acked_bytes", stream.AckedBytes, "lanes", stream.Lanes, "reconnects", stream.Reconnects,
		"goroutines", stacks.String())
}
