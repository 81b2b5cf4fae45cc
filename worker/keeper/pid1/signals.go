package pid1

import "golang.org/x/sys/unix"

// own is the bit set of signals that are not forwarded: init's own faults, and SIGCONT. SIGCONT is sent to resume a
// stopped tree, and must not wake a command that was stopped earlier.
const own = 1<<(unix.SIGILL-1) | 1<<(unix.SIGTRAP-1) | 1<<(unix.SIGBUS-1) | 1<<(unix.SIGFPE-1) | 1<<(unix.SIGSEGV-1) | 1<<(unix.SIGSYS-1) |
	1<<(unix.SIGCONT-1)

// Mask returns the signals that the program waits for. They are blocked in the process that executes it, so that none
// is lost.
func Mask() unix.Sigset_t {
	var set unix.Sigset_t
	set.Val[0] = ^uint64(own)
	return set
}

// Killed is the program's name (/proc/PID/comm) once a signal has ended the command.
const Killed = "killed!"

// killed is Killed as a little-endian number.
const killed = 'k' | 'i'<<8 | 'l'<<16 | 'l'<<24 | 'e'<<32 | 'd'<<40 | '!'<<48 //nolint:unused // program_GOARCH.s uses it
