package session

import (
	"cmp"
	"context"
	"io"
	"sync"
	"time"

	"drover/internal/migration"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
	"drover/worker/pace"
)

// pacer applies a stance to one side of a move. It is safe for concurrent use.
type pacer struct {
	late time.Time // from then on it presses instead of yielding

	mu     sync.Mutex
	stance pace.Stance
	yield  *pace.CPU
	lasts  context.Context // cancelled when the stance changes
	leave  func()          // nil without a stance
	press  func()          // changes to pace.Pressing; needs mu
	ended  bool
}

// lateFor returns when a move that starts now has used half of its deadline. Yielding further could let it fail.
func lateFor(o workerapi.MoveOptions) time.Time {
	return time.Now().Add(cmp.Or(o.Deadline, migration.DefaultDeadline) / 2)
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
	return p.takeLocked(nice, s, group)
}

func (p *pacer) takeLocked(nice *pace.Nice, s pace.Stance, group string) (changed bool) {
	if s == pace.Yielding && time.Now().After(p.late) {
		s = pace.Pressing
	}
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
	p.press = func() { p.takeLocked(nice, pace.Pressing, group) }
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
	if p.leave != nil && p.stance == pace.Yielding && time.Now().After(p.late) {
		p.press()
	}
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
