package move

import (
	"cmp"
	"context"
	"io"
	"sync"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/host/pace"
	"drover/worker/tree/cgroup"
)

// pacer applies a priority to one side of a move. It is safe for concurrent use.
type pacer struct {
	pressAt time.Time // from this time on pace.Pressing replaces pace.Yielding

	mu       sync.Mutex
	priority pace.Priority
	nice     *pace.Nice
	group    string
	yield    *pace.CPU
	lasts    context.Context // cancelled when the priority changes
	leave    func()          // nil without a priority
	ended    bool
}

// halfDeadline returns when a move that starts now has used half of its time. Yielding further could let it fail.
func halfDeadline(o workerapi.MoveOptions) time.Time {
	return time.Now().Add(cmp.Or(o.Deadline, migration.DefaultDeadline) / 2)
}

// workloadsGroup returns the cgroup of all trees that drover has started or restored. The parent of an adopted tree's
// cgroup will not do: the worker itself may be in it.
var workloadsGroup = sync.OnceValue(func() string {
	mount, _ := cgroup.Mount() // without one there are no such trees
	return string(cgroup.For(mount, ""))
})

// take changes the priority, and reports whether it is a new one. group is the tree's cgroup.
func (p *pacer) take(nice *pace.Nice, s pace.Priority, group string) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nice = nice
	p.group = group
	return p.takeLocked(s)
}

func (p *pacer) takeLocked(s pace.Priority) (changed bool) {
	if s == pace.Yielding && time.Now().After(p.pressAt) {
		s = pace.Pressing
	}
	if p.ended || p.leave != nil && p.priority == s {
		return false
	}
	if p.leave != nil {
		defer p.leave()
	}
	lasts, cancel := context.WithCancel(context.Background())
	end := p.nice.Take(s)
	p.priority, p.yield, p.lasts = s, pace.Yield(s, p.group, workloadsGroup()), lasts
	p.leave = func() { cancel(); end() }
	return true
}

// end drops the priority permanently. Idempotent.
func (p *pacer) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	if p.leave != nil {
		p.leave()
	}
}

// longestWait bounds one wait between two pieces of a round. The share is that of the whole worker, and other moves may use
// it up for as long as a drain lasts. What a round owes beyond this, its later waits pay.
const longestWait = 100 * time.Millisecond

// wait blocks until more may be copied, or for longestWait, and returns how long it blocked.
func (p *pacer) wait() time.Duration {
	ctx, cancel := context.WithTimeout(context.Background(), longestWait)
	defer cancel()
	return p.rest(ctx)
}

// rest is wait for the end of a round. It lasts at most until ctx is done.
func (p *pacer) rest(ctx context.Context) time.Duration {
	p.mu.Lock()
	if p.leave != nil {
		p.takeLocked(p.priority) // pressAt may have passed within the round
	}
	yield := p.yield
	lasts := p.lasts
	p.mu.Unlock()
	if yield == nil {
		return 0
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(lasts, cancel)() // a new priority ends the wait
	waited, _ := yield.Wait(ctx)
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
