package calls

import (
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Instant is a time on CLOCK_MONOTONIC, in nanoseconds. It is the kernel's own clock unless a time namespace is named.
// The zero Instant means that the time is not set.
type Instant int64

// Now returns the present Instant.
func Now() Instant { return Instant(clock(unix.CLOCK_MONOTONIC)) }

// clock reads one of the kernel's clocks, without what this process's time namespace adds.
func clock(id int32) time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(id, &ts) // cannot fail: the id is a constant or comes from the kernel
	return time.Duration(ts.Nano()) - ownOffsets()[id]
}

var ownOffsets = sync.OnceValue(func() map[int32]time.Duration {
	return map[int32]time.Duration{
		unix.CLOCK_MONOTONIC: proc.ClockOffset(proc.Self, "monotonic"),
		unix.CLOCK_BOOTTIME:  proc.ClockOffset(proc.Self, "boottime"),
	}
})

// never is later than any machine runs, and far enough from overflow for clock offsets to be added.
const never Instant = 1 << 62

// Add returns the Instant that is d later. It keeps zero as it is, and does not overflow.
func (i Instant) Add(d time.Duration) Instant {
	switch {
	case i == 0:
		return 0
	case d > 0 && Instant(d) > never-i:
		return never
	}
	return max(1, i+Instant(d))
}

// Block names the call that a restart block continues.
type Block string

const (
	Sleep Block = "sleep" // nanosleep and clock_nanosleep
	Poll  Block = "poll"
	Futex Block = "futex"
)

// Wait is what only the kernel knows about the call of a stopped thread.
type Wait struct {
	// Deadline is when the call would have timed out, if stopping the thread had not cancelled its timer.
	Deadline Instant `json:"deadline,omitempty"`

	// Block and the following fields describe the thread's restart block, which may be left over from an earlier call.
	// Only the registers tell whether it belongs to the current call.
	Block         Block   `json:"block,omitempty"`
	BlockDeadline Instant `json:"block_deadline,omitempty"`
	Clock         int32   `json:"clock,omitempty"`     // of a Sleep
	Remainder     uint64  `json:"remainder,omitempty"` // the address at which a Sleep reports the time left

	// Call is the call that the stop has interrupted. It is noted only where NeedsWatcher is set.
	Call Interrupted `json:"call,omitzero"`
}

// NeedsWatcher says that a stopped thread's registers do not show its call. The kernel of arm64 forgets the call's number
// before the stop. It then either rewinds the call and keeps the result code to itself, or has overwritten the first
// argument with EINTR.
const NeedsWatcher = runtime.GOARCH == "arm64"

// Interrupted is a system call as it has ended because its thread was being stopped. Result is never 0.
type Interrupted struct {
	Number uint64 `json:"number"`
	First  uint64 `json:"first"` // argument
	Result int64  `json:"result"`
	Behind uint64 `json:"behind"` // the address behind the call's instruction
	Stack  uint64 `json:"stack"`  // pointer
}

// Shift moves the deadlines by d.
func (w Wait) Shift(d time.Duration) Wait {
	w.Deadline, w.BlockDeadline = w.Deadline.Add(d), w.BlockDeadline.Add(d)
	return w
}

// Waits has the Wait of threads, by their ids. It is nil if the kernel was not watched. Otherwise a call without a
// Deadline had not begun to wait.
type Waits map[int]Wait

// Resumption describes a frozen tree that is to be thawed, and whose interrupted system calls are to continue.
type Resumption struct {
	Cgroup string `json:"cgroup"`
	Pids   []int  `json:"pids"`
	Waits  Waits  `json:"waits"`
	// Since, if it is not 0, is when the freeze began. The injector then asks its own Watcher for the waits.
	Since Instant `json:"since,omitempty"`
	// Detaching says that another tracer is about to detach from the threads, and that the injector must wait for it.
	Detaching bool `json:"detaching,omitempty"`
	// Faulted, if it is not nil, lists threads that have a fault's signal pending. They only enter their handlers, and
	// the tree stays frozen.
	Faulted []int `json:"faulted,omitempty"`
	// Restored has the number of the call that each thread of a restored tree was in, which its registers lack. It is
	// nil for a tree that has only been frozen.
	Restored map[int]int64 `json:"restored"`
	// Registers has what CRIU has lost of the threads' registers, by their ids. A restored tree must not run without it.
	Registers map[int]Registers `json:"registers,omitempty"`
	// Cloned says that the injector has cloned tasks of the restored tree, and has the registers without which none of it can
	// run. Stopped says that it must stop the cloned processes, as CRIU has stopped the others.
	Cloned  bool `json:"cloned,omitempty"`
	Stopped bool `json:"stopped,omitempty"`
}

// Clone is a thread that an injector has added to a restored tree.
type Clone struct {
	Pid, Tid int   // on this host
	Inner    int   // its id in the images
	Call     int64 // that it was in, or negative
}

// NeedsInjector reports whether the tree must be killed unless an injector has resumed it.
func (r Resumption) NeedsInjector() bool {
	return r.Restored != nil && len(r.Registers) > 0 || r.Cloned
}
