package calls

import "time"

// Results with which the kernel interrupts a call (include/linux/errno.h). It turns them into a restart or into EINTR
// when the thread goes on.
const (
	restartSys       = -512 // EINTR if a handler without SA_RESTART runs
	restartNoIntr    = -513 // never EINTR
	RestartNoHandler = -514 // EINTR if a handler runs
	restartBlock     = -516 // EINTR if a handler runs; otherwise restarted through the restart block
)

// Restarts reports whether a result is one of the codes with which the kernel interrupts a call.
func Restarts(result int64) bool {
	return result == restartSys || result == restartNoIntr || result == RestartNoHandler || result == restartBlock
}

// Thread is what is known about a stopped thread besides its registers.
type Thread struct {
	Wait
	// Watched says that a Watcher has supplied Wait.
	Watched bool
	// KeptBlock says that the restart block is as the stop left it. A restored thread has none, and CRIU resets that of
	// a process's first thread by rt_sigreturn.
	KeptBlock bool
	// Untouched says that the thread has made no system call since the stop, and has not been restored.
	Untouched bool
	// Once says that the stop will not be repeated soon. A timeout that cannot be shortened to the time left then
	// starts over. With repeated stops such a timeout would never expire, so without Once the call fails with EINTR
	// instead.
	Once bool
	// Memory reads the process's memory, and returns how many bytes it has got.
	Memory func(address uint64, into []byte) int
	// HasPeer reports whether a descriptor has a connected socket. It is nil unless the thread was restored.
	HasPeer func(fd int) bool
}

// Plan is what a thread needs besides the registers that Decide has changed. Rearm excludes the other fields.
type Plan struct {
	Rearm   *Rearm
	Timeout *Timeout
	// Reenter, if it is not 0, is a result code for a call that is rewound in the registers. The thread must leave a
	// system call with that code, or a handler would not interrupt the call. Only arm64 needs that.
	Reenter int64
}

// Rearm is a system call that is injected and interrupted at once, so that the kernel sets up the thread's restart
// block again. When it is restarted, its result becomes that of the thread's own call.
type Rearm struct {
	Call     uint64
	Args     [6]uint64
	Deadline Instant
	// Arg is the argument that gets the time left: as the address of a timespec, or else in milliseconds.
	Arg      int
	Timespec bool
	// First is the first argument of the thread's own call, on arm64, where the result has overwritten it.
	First uint64
}

// Timeout is a relative timeout that a restarted call reads anew, and that must be shortened to the time left.
type Timeout struct {
	Deadline Instant
	// Address is that of a timespec, or of a timeval if Micro is set.
	Address uint64
	Micro   bool
	// Register says that the timeout is in milliseconds, in the register of the fourth argument.
	Register bool
	// Scratch says that the program does not read the timeout again. Any other timeout is put back once the call has
	// read it.
	Scratch bool
	// Option is the timeout's socket option if it is not 0, and FD the socket.
	FD, Option int
	// Terminal says that the timeout is the VTIME setting of FD, provided FD is a terminal.
	Terminal bool
}

// Left returns the time until i, or 0 if that has passed.
func (i Instant) Left(now Instant) time.Duration { return time.Duration(max(0, i-now)) }

// Milliseconds returns a timeout as poll takes it, rounded up.
func Milliseconds(d time.Duration) uint64 {
	const most = 1<<31 - 1
	return uint64(min((d+time.Millisecond-1)/time.Millisecond, most))
}
