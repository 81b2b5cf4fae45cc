package calls

import (
	"encoding/binary"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// callSize is the length of the instruction `syscall`, which stores the address of the next instruction in rcx.
const callSize = 2

// Commands of futex(2), without their flags.
const (
	futexWait, futexWaitBitset = 0, 9
	futexCommand               = 0x7f
)

// futexLocks are the futex commands for locks with priority inheritance. No signal interrupts them.
var futexLocks = []uint64{6, 11, 13}

// Decide changes the registers of a stopped thread so that the kernel continues its call, or interrupts it if a handler
// runs. The thread can safely resume with the new registers even if the Plan is not carried out.
func Decide(r *unix.PtraceRegs, t Thread, now Instant) Plan {
	d := decision{r: r, t: t, now: now}
	rewound := r.Rcx == r.Rip+callSize
	switch {
	case rewound && (r.Rax == unix.SYS_RESTART_SYSCALL || r.Rax == r.Orig_rax && int64(r.Rax) >= 0):
		d.unwind()
	case int64(r.Orig_rax) < 0 || r.Rcx != r.Rip: // it is in no call, or has entered a handler
	case int64(r.Rax) == -int64(unix.EINTR):
		d.continueFailed()
	case int64(r.Rax) == RestartNoHandler, int64(r.Rax) == restartSys:
		d.shortenRestarted()
	}
	return d.plan
}

// LockWords returns the addresses that may be the word of a lock with priority inheritance, which a thread is about to
// hand to the kernel. The kernel does not wait for a missing page there: the call fails with EFAULT, and glibc aborts.
// A running thread has always touched the word before. Call it after Decide.
func LockWords(r *unix.PtraceRegs) []uint64 {
	switch {
	case int64(r.Orig_rax) < 0:
		return []uint64{r.Rax, r.Rbx, r.Rcx, r.Rdx, r.Rsi, r.Rdi, r.Rbp, r.R8, r.R9, r.R10, r.R11, r.R12, r.R13, r.R14, r.R15}
	case r.Orig_rax == unix.SYS_FUTEX && slices.Contains(futexLocks, r.Rsi&futexCommand):
		return []uint64{r.Rdi, r.R8}
	}
	return nil
}

type decision struct {
	r    *unix.PtraceRegs
	t    Thread
	now  Instant
	plan Plan
}

func (d *decision) args() [6]uint64 {
	return [6]uint64{d.r.Rdi, d.r.Rsi, d.r.Rdx, d.r.R10, d.r.R8, d.r.R9}
}

func (d *decision) result(code int64) { d.r.Rax = uint64(code) }

// unwind undoes CRIU's early restart of a call. The result code with which the kernel had interrupted the call is
// inferred from the call.
func (d *decision) unwind() {
	call, code := d.r.Rax, int64(restartSys)
	switch call {
	case unix.SYS_RESTART_SYSCALL:
		code = -int64(unix.EINTR)
	case unix.SYS_FORK, unix.SYS_VFORK, unix.SYS_CLONE, unix.SYS_CLONE3, unix.SYS_EXECVE, unix.SYS_EXECVEAT, unix.SYS_PTRACE, unix.SYS_SECCOMP:
		code = restartNoIntr
	case unix.SYS_PAUSE, unix.SYS_RT_SIGSUSPEND, unix.SYS_SELECT, unix.SYS_PSELECT6, unix.SYS_PPOLL, unix.SYS_POLL, unix.SYS_MSGRCV, unix.SYS_MSGSND,
		unix.SYS_CLOCK_NANOSLEEP, unix.SYS_IO_PGETEVENTS, unix.SYS_IO_GETEVENTS, unix.SYS_EPOLL_WAIT, unix.SYS_EPOLL_PWAIT, unix.SYS_EPOLL_PWAIT2,
		unix.SYS_SEMOP, unix.SYS_SEMTIMEDOP, unix.SYS_RT_SIGTIMEDWAIT:
		code = RestartNoHandler
	case unix.SYS_FUTEX:
		switch {
		case slices.Contains(futexLocks, d.r.Rsi&futexCommand):
			code = restartNoIntr
		case d.r.R10 != 0:
			code = RestartNoHandler
		}
	}
	d.r.Orig_rax, d.r.Rip = call, d.r.Rcx
	d.result(code)
	if call == unix.SYS_RESTART_SYSCALL {
		d.continueBlock()
	} else {
		d.shortenRestarted()
	}
}

// shortenRestarted takes the length of the stop off the timeout of a call that the kernel restarts.
func (d *decision) shortenRestarted() {
	timeout := Timeout{Deadline: d.t.Deadline, Address: d.r.R8, Scratch: true}
	switch d.r.Orig_rax {
	case unix.SYS_SELECT:
		timeout.Micro = true
	case unix.SYS_PSELECT6:
	case unix.SYS_PPOLL:
		timeout.Address = d.r.Rdx
	case unix.SYS_IO_PGETEVENTS:
		timeout.Scratch = false
	case unix.SYS_READ, unix.SYS_READV:
		timeout = Timeout{Deadline: d.t.Deadline, FD: int(int32(d.r.Rdi)), Terminal: true}
	default:
		return
	}
	if (timeout.Address != 0 || timeout.Terminal) && timeout.Deadline != 0 {
		d.plan.Timeout = &timeout
	}
}

// continueFailed restarts a call that has failed with EINTR although no handler has run. The calls listed here have had
// no effect when they fail this way, so they are safe to repeat.
func (d *decision) continueFailed() {
	switch d.r.Orig_rax {
	case unix.SYS_NANOSLEEP, unix.SYS_CLOCK_NANOSLEEP, unix.SYS_POLL, unix.SYS_FUTEX, unix.SYS_RESTART_SYSCALL:
		d.continueBlock()
	case unix.SYS_EPOLL_WAIT, unix.SYS_EPOLL_PWAIT:
		d.continueEpoll()
	case unix.SYS_SEMOP:
		d.result(RestartNoHandler)
	case unix.SYS_RT_SIGTIMEDWAIT:
		d.restart(Timeout{Address: d.r.Rdx})
	case unix.SYS_EPOLL_PWAIT2, unix.SYS_SEMTIMEDOP:
		d.restart(Timeout{Address: d.r.R10})
	case unix.SYS_IO_GETEVENTS:
		d.restart(Timeout{Address: d.r.R8})
	case unix.SYS_READ, unix.SYS_READV, unix.SYS_RECVFROM, unix.SYS_RECVMSG, unix.SYS_RECVMMSG, unix.SYS_ACCEPT, unix.SYS_ACCEPT4:
		d.restart(Timeout{FD: int(int32(d.r.Rdi)), Option: unix.SO_RCVTIMEO})
	case unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_SENDTO, unix.SYS_SENDMSG, unix.SYS_SENDMMSG, unix.SYS_SENDFILE, unix.SYS_CONNECT:
		d.restart(Timeout{FD: int(int32(d.r.Rdi)), Option: unix.SO_SNDTIMEO})
	}
}

// restart restarts a call that reads its timeout from memory or from a socket, if it has one.
func (d *decision) restart(timeout Timeout) {
	endless := timeout.Address == 0 && timeout.Option == 0
	if endless || d.t.Watched || d.t.Once {
		d.result(RestartNoHandler)
	}
	if timeout.Deadline = d.t.Deadline; !endless && timeout.Deadline != 0 {
		d.plan.Timeout = &timeout
	}
}

// continueEpoll restarts a call whose timeout is in r10. Nobody can put a register back when the call returns, so it is
// changed only if the program does not read it again.
func (d *decision) continueEpoll() {
	switch {
	case int32(d.r.R10) <= 0, d.t.Watched && d.t.Deadline == 0:
	case d.t.Deadline != 0 && ignoresR10(d.r.Rip, d.t.Memory):
		d.r.R10 = min(Milliseconds(d.t.Deadline.Left(d.now)), uint64(uint32(d.r.R10)))
		d.plan.Timeout = &Timeout{Deadline: d.t.Deadline, Register: true, Scratch: true}
	case !d.t.Once:
		return
	}
	d.result(RestartNoHandler)
}

// continueBlock continues a call that the kernel would restart through the restart block.
func (d *decision) continueBlock() {
	block, call := d.t.Block, d.r.Orig_rax
	if call != unix.SYS_RESTART_SYSCALL {
		block = map[uint64]Block{unix.SYS_NANOSLEEP: Sleep, unix.SYS_CLOCK_NANOSLEEP: Sleep, unix.SYS_POLL: Poll, unix.SYS_FUTEX: Futex}[call]
	}
	rearm := Rearm{Args: d.args()}
	if block == d.t.Block {
		rearm.Deadline = d.t.BlockDeadline
	}
	asBefore := false // its timeout is absolute, or it has none
	switch block {
	case Sleep:
		rearm.Call, rearm.Args, rearm.Arg, rearm.Timespec = unix.SYS_CLOCK_NANOSLEEP, [6]uint64{uint64(d.t.Clock), 0, 0, d.t.Remainder}, 2, true
		if !d.t.Watched {
			d.fromRemainder(&rearm)
		}
	case Poll:
		rearm.Call, rearm.Arg, asBefore = unix.SYS_POLL, 2, int32(d.r.Rdx) <= 0
	case Futex:
		command := d.r.Rsi & futexCommand
		if command != futexWait && command != futexWaitBitset {
			return
		}
		rearm.Call, rearm.Arg, rearm.Timespec, asBefore = unix.SYS_FUTEX, 3, true, command == futexWaitBitset || d.r.R10 == 0
	}
	switch {
	case asBefore:
		d.r.Orig_rax = rearm.Call
		d.result(RestartNoHandler)
	case d.t.KeptBlock:
		d.result(restartBlock)
	case rearm.Deadline != 0:
		d.plan.Rearm = &rearm
	}
}

// fromRemainder takes the deadline of a sleep from the time left that the kernel has reported, if the program asked.
func (d *decision) fromRemainder(rearm *Rearm) {
	clock, at := uint64(unix.CLOCK_MONOTONIC), d.r.Rsi
	if d.r.Orig_rax == unix.SYS_CLOCK_NANOSLEEP {
		clock, at = d.r.Rdi, d.r.R10
	}
	var left [16]byte
	if at != 0 && d.t.Memory(at, left[:]) == len(left) {
		seconds := min(binary.NativeEndian.Uint64(left[:]), uint64(never/1e9))
		rearm.Args[0], rearm.Args[3] = clock, at
		rearm.Deadline = d.now.Add(time.Duration(seconds*1e9 + binary.NativeEndian.Uint64(left[8:])))
	}
}
