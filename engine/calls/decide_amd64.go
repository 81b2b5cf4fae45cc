package calls

import (
	"slices"

	"golang.org/x/sys/unix"
)

// callSize is the length of the instruction `syscall`, which stores the address of the next instruction in rcx.
const callSize = 2

// Calls that not every architecture has.
const sysSelect, sysPoll, sysEpollWait = unix.SYS_SELECT, unix.SYS_POLL, unix.SYS_EPOLL_WAIT

// Decide changes the registers of a stopped thread so that the kernel continues its call, or interrupts it if a handler
// runs. The thread can safely resume with the new registers even if the Plan is not carried out.
func Decide(r *unix.PtraceRegs, t Thread, now Instant) Plan {
	d := decision{
		number: r.Orig_rax, args: [6]uint64{r.Rdi, r.Rsi, r.Rdx, r.R10, r.R8, r.R9}, result: int64(r.Rax), behind: r.Rip,
		t: t, now: now,
	}
	rewound := r.Rcx == r.Rip+callSize
	switch {
	case rewound && (r.Rax == unix.SYS_RESTART_SYSCALL || r.Rax == r.Orig_rax && int64(r.Rax) >= 0):
		d.number, d.behind = r.Rax, r.Rcx
		d.unwind()
	case int64(r.Orig_rax) < 0 || r.Rcx != r.Rip: // it is in no call, or has entered a handler
	case d.result == -int64(unix.EINTR):
		d.continueFailed()
	case d.result == RestartNoHandler, d.result == restartSys:
		d.shortenRestarted()
	}
	r.Orig_rax, r.Rax, r.R10, r.Rip = d.number, uint64(d.result), d.args[3], d.behind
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

// unwind undoes CRIU's early restart of a call. The result code with which the kernel had interrupted the call is
// inferred from the call.
func (d *decision) unwind() {
	d.result = restartSys
	switch d.number {
	case unix.SYS_RESTART_SYSCALL:
		d.result = -int64(unix.EINTR)
	case unix.SYS_FORK, unix.SYS_VFORK, unix.SYS_CLONE, unix.SYS_CLONE3, unix.SYS_EXECVE, unix.SYS_EXECVEAT, unix.SYS_PTRACE, unix.SYS_SECCOMP:
		d.result = restartNoIntr
	case unix.SYS_PAUSE, unix.SYS_RT_SIGSUSPEND, unix.SYS_SELECT, unix.SYS_PSELECT6, unix.SYS_PPOLL, unix.SYS_POLL, unix.SYS_MSGRCV, unix.SYS_MSGSND,
		unix.SYS_CLOCK_NANOSLEEP, unix.SYS_IO_PGETEVENTS, unix.SYS_IO_GETEVENTS, unix.SYS_EPOLL_WAIT, unix.SYS_EPOLL_PWAIT, unix.SYS_EPOLL_PWAIT2,
		unix.SYS_SEMOP, unix.SYS_SEMTIMEDOP, unix.SYS_RT_SIGTIMEDWAIT, unix.SYS_IO_URING_ENTER:
		d.result = RestartNoHandler
	case unix.SYS_FUTEX:
		switch {
		case slices.Contains(futexLocks, d.args[1]&futexCommand):
			d.result = restartNoIntr
		case d.args[3] != 0:
			d.result = RestartNoHandler
		}
	}
	if d.number == unix.SYS_RESTART_SYSCALL {
		d.continueBlock()
	} else {
		d.shortenRestarted()
	}
}
