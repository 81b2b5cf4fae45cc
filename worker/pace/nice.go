package pace

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// MostNice is the lowest priority there is: setpriority(2).
const MostNice = 19

// Stance says how urgent a piece of work is. The most urgent that anybody has taken holds for the whole process.
type Stance int

// The stances, the least urgent first.
const (
	Yielding Stance = iota // copying, while the host's programs come first
	Pressing               // the same for a move that may take more
	Closing                // the short rounds before a freeze
	Hurrying               // a tree stands still
	stances
)

const (
	// yieldingNice leaves the worker a third of a program's weight. With much less, it would miss its heartbeats on an
	// overloaded host. Yield does the rest.
	yieldingNice = 5
	// longSlice lets any thread that wakes up take the processor at once, from whatever cgroup (Linux 6.12).
	longSlice = 20 * time.Millisecond
)

// priority is what the scheduler is told of a thread.
type priority struct {
	nice  int
	slice time.Duration // 0 is the kernel's own
}

// started is the nice value that this process was started with.
var started = niceOf(0)

// threads has the priority of this process's threads.
var threads = struct {
	sync.Mutex
	priority
}{priority: priority{nice: started}}

// Nice sets the priority of all threads of this process. It may be used by several goroutines. nil changes nothing.
type Nice struct {
	of [stances]priority

	mu    sync.Mutex
	taken [stances]int
}

// NewNice takes the nice value for all copying, up to MostNice; 0 leaves it to the stance. If the process may not raise
// its priority again, that is errs.Forbidden for a value, and nil for 0.
func NewNice(value int) (*Nice, error) {
	n := &Nice{of: [stances]priority{
		Yielding: {min(started+yieldingNice, MostNice), longSlice},
		Pressing: {started, longSlice},
		Closing:  {nice: started},
		Hurrying: {nice: started},
	}}
	asked := value > max(started, 0)
	if asked {
		n.of[Yielding].nice, n.of[Pressing].nice, n.of[Closing].nice = value, value, value
	}
	switch {
	case mayRaise():
		return n, nil
	case asked:
		return nil, errs.New(errs.Forbidden, "this process may not change its priority to %d and back", value).
			WithNext("give it CAP_SYS_NICE, or leave its priority as it is")
	}
	return nil, nil //nolint:nilnil // nothing is to be changed
}

// mayRaise tries whether this process may raise its priority.
func mayRaise() bool {
	return Normally(func() error { return priority{nice: max(started-1, -20)}.set(0) }) == nil
}

// Take takes a stance until end is called, which may be called again.
func (n *Nice) Take(s Stance) (end func()) {
	if n == nil {
		return func() {}
	}
	n.count(s, 1)
	return sync.OnceFunc(func() { n.count(s, -1) })
}

func (n *Nice) count(s Stance, more int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.taken[s] += more
	p := priority{nice: started}
	for s, taken := range n.taken {
		if taken > 0 {
			p = n.of[s]
		}
	}
	p.setAll()
}

// setAll gives every thread of this process the priority. A thread has that of the one that made it: the second pass
// finds those that were made during the first.
func (p priority) setAll() {
	threads.Lock()
	defer threads.Unlock()
	if p == threads.priority {
		return
	}
	threads.priority = p
	for range 2 {
		all, _ := os.ReadDir("/proc/self/task")
		for _, t := range all {
			if id, err := strconv.Atoi(t.Name()); err == nil {
				_ = p.set(id) // it may have ended
			}
		}
	}
	// With autogroup a nice value counts only within a session (sched(7)). A shell's session is not ours to change.
	if session, _ := unix.Getsid(0); session == os.Getpid() {
		_ = os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(p.nice-started)), 0) // the kernel may have none
	}
}

// set gives one thread the priority; 0 is the caller's own. Its policy stays.
func (p priority) set(thread int) error {
	attr, err := unix.SchedGetAttr(thread, 0)
	if err != nil {
		return err
	}
	attr.Nice, attr.Runtime = int32(p.nice), uint64(p.slice)
	return unix.SchedSetAttr(thread, attr, 0)
}

// Normally calls start, which starts another process, with the priority that this one was started with: the other would
// keep it for good.
func Normally(start func() error) error {
	threads.Lock()
	defer threads.Unlock()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer func() { _ = threads.set(0) }()
	if usual := (priority{nice: started}); threads.priority != usual {
		if err := usual.set(0); err != nil {
			return errs.New(errs.Forbidden, "start a process with normal priority: %w", err)
		}
	}
	return start()
}

// niceOf is a thread's nice value; 0 is the caller's own.
func niceOf(thread int) int {
	raw, err := unix.Getpriority(unix.PRIO_PROCESS, thread) // the system call's own answer is 20 - nice
	if err != nil {
		return 0
	}
	return 20 - raw
}
