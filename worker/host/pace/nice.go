package pace

import (
	"os"
	"runtime"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// MostNice is the lowest priority there is: setpriority(2).
const MostNice = 19

// Priority is the priority of a piece of work. The most urgent active one applies to the whole process.
type Priority int

// The priorities, the least urgent first.
const (
	Yielding Priority = iota // copying, while the host's programs come first
	Pressing                 // like Yielding, with a larger share of the CPUs
	Closing                  // the short rounds before a freeze
	Hurrying                 // a tree is paused
	priorities
)

const (
	// yieldingNice leaves the worker a third of a program's weight. With much less, it would miss its heartbeats on an
	// overloaded host. Yield does the rest.
	yieldingNice = 5
	// longSlice lets any thread that wakes up take the CPU at once, from whatever cgroup (Linux 6.12).
	longSlice = 20 * time.Millisecond
)

// scheduling holds a thread's scheduling attributes.
type scheduling struct {
	nice  int
	slice time.Duration // 0 is the kernel's own
}

// started is the nice value that this process was started with.
var started = niceOf(0)

// threads has the priority of this process's threads.
var threads = struct {
	sync.Mutex
	scheduling
}{scheduling: scheduling{nice: started}}

// Nice sets the priority of all threads of this process. It may be used by several goroutines. nil changes nothing.
type Nice struct {
	of [priorities]scheduling

	mu    sync.Mutex
	taken [priorities]int
}

// NewNice returns a Nice that uses value, up to MostNice, for all copying; 0 lets the priority decide. If the process
// could not raise its priority again, it fails with errs.Forbidden, or returns nil for a value of 0.
func NewNice(value int) (*Nice, error) {
	n := &Nice{of: [priorities]scheduling{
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
	return Normally(func() error { return scheduling{nice: max(started-1, -20)}.set(0) }) == nil
}

// Take activates a priority until end is called. end is idempotent.
func (n *Nice) Take(s Priority) (end func()) {
	if n == nil {
		return func() {}
	}
	n.count(s, 1)
	return sync.OnceFunc(func() { n.count(s, -1) })
}

func (n *Nice) count(s Priority, more int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.taken[s] += more
	p := scheduling{nice: started}
	for s, taken := range n.taken {
		if taken > 0 {
			p = n.of[s]
		}
	}
	p.setAll()
}

// setAll applies the priority to every thread. New threads inherit their creator's, so a second pass catches those
// created during the first.
func (p scheduling) setAll() {
	threads.Lock()
	defer threads.Unlock()
	if p == threads.scheduling {
		return
	}
	threads.scheduling = p
	for range 2 {
		all, _ := proc.Threads(proc.Self)
		for _, id := range all {
			_ = p.set(id) // it may have ended
		}
	}
	// With autogroup a nice value counts only within a session (sched(7)). A shell's session is not ours to change.
	if session, _ := unix.Getsid(0); session == os.Getpid() {
		_ = os.WriteFile("/proc/self/autogroup", []byte(strconv.Itoa(p.nice-started)), 0) // the kernel may have none
	}
}

// set gives one thread the priority; 0 is the caller's own. Its policy stays.
func (p scheduling) set(thread int) error {
	attr, err := unix.SchedGetAttr(thread, 0)
	if err != nil {
		return err
	}
	attr.Nice, attr.Runtime = int32(p.nice), uint64(p.slice)
	return unix.SchedSetAttr(thread, attr, 0)
}

// Normally calls start at this process's original priority, so that a child process does not inherit a lowered one.
func Normally(start func() error) error {
	threads.Lock()
	defer threads.Unlock()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer func() { _ = threads.set(0) }()
	if usual := (scheduling{nice: started}); threads.scheduling != usual {
		if err := usual.set(0); err != nil {
			return errs.New(errs.Forbidden, "start a process with normal priority: %w", err)
		}
	}
	return start()
}

// niceOf returns a thread's nice value; 0 is the calling thread.
func niceOf(thread int) int {
	raw, err := unix.Getpriority(unix.PRIO_PROCESS, thread) // the system call's own answer is 20 - nice
	if err != nil {
		return 0
	}
	return 20 - raw
}
