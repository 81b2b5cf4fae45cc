package session

import (
	"context"
	"io"
	"sync"
	"time"

	"drover/worker/cgroup"
	"drover/worker/pace"
)

// pacer applies a stance to one side of a move. It is safe for concurrent use.
type pacer struct {
	mu     sync.Mutex
	stance pace.Stance
	yield  *pace.CPU
	lasts  context.Context // cancelled when the stance changes
	leave  func()          // nil without a stance
	ended  bool
}

// workloadsGroup returns the cgroup of all trees that drover has started or restored. The parent of an adopted tree's
// cgroup will not do: the worker itself may be in it.
var workloadsGroup = sync.OnceValue(func() string {
	mount, _ := cgroup.Mount() // without one there are no such trees
	return string(cgroup.For(mount, ""))
})

// take changes the stance, and reports whether it is a new one. group is the tree's cgroup.
func (p *pacer) take(nice *pace.Nice, s pace.Stance, group string) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended || p.leave != nil && p.stance == s {
		return false
	}
	if p.leave != nil {
		defer p.leave()
	}
	lasts, cancel := context.WithCancel(context.Background())
	end := nice.Take(s)
	p.stance, p.yield, p.lasts = s, pace.Yield(s, group, workloadsGroup()), lasts
	p.leave = func() { cancel(); end() }
	return true
}

// end drops the stance permanently. Idempotent.
func (p *pacer) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended = true; p.leave != nil {
		p.leave()
	}
}

// wait blocks until more may be copied, and returns how long it blocked.
func (p *pacer) wait() time.Duration {
	p.mu.Lock()
	yield, lasts := p.yield, p.lasts
	p.mu.Unlock()
	waited, _ := yield.Wait(lasts) // a new stance ends the wait
	return waited
}

// pacedConn is a page channel that the target reads no faster than its pacer allows.
type pacedConn struct {
	io.ReadWriteCloser
	pacer *pacer
}

// Read paces only large reads: a small frame may announce the freeze.
func (c pacedConn) Read(b []byte) (int, error) {
	const small = 4 << 10
	if len(b) > small {
		c.pacer.wait()
	}
	return c.ReadWriteCloser.Read(b)
}
