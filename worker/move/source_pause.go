package move

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// errLate cancels a cut-over that has exceeded its strict deadline.
var errLate = errors.New("the service has been frozen for too long")

// pauseTimer times the cut-over, during which the workload is paused. It enforces the deadline of a strict move, and
// remembers the slowest part for the error message.
type pauseTimer struct {
	cancel    context.CancelCauseFunc // cancels the cut-over
	deadline  *time.Timer             // nil if there is none
	slowest   cost
	finishing atomic.Bool // the end of the stream is being sent
}

// cost is the time taken to send one part of a frozen tree.
type cost struct {
	what string
	took time.Duration
}

// spent records how long a part has taken, if it is the slowest so far.
func (p *pauseTimer) spent(what string, took time.Duration) {
	if took > p.slowest.took {
		p.slowest = cost{what, took}
	}
}

// startDeadline cancels the cut-over with errLate after limit. 0 means no limit.
func (p *pauseTimer) startDeadline(limit time.Duration) {
	if limit > 0 {
		p.deadline = time.AfterFunc(limit, func() { p.cancel(errLate) })
	}
}

// stopDeadline stops the deadline's timer and reports whether the deadline was met.
func (p *pauseTimer) stopDeadline() bool { return p.deadline == nil || p.deadline.Stop() }
