package inject

import (
	"bytes"
	"slices"

	"golang.org/x/sys/unix"
)

// Supported reports whether this package works on this architecture.
const Supported = true

// entryCode is the instruction `syscall`.
var entryCode = []byte{0x0f, 0x05}

const entrySize = 2

// longMode is the code segment of 64-bit programs on Linux.
const longMode = 0x33

// registers holds a thread's general-purpose registers.
type registers struct{ unix.PtraceRegs }

func (r *registers) read(tid int) error { return unix.PtraceGetRegs(tid, &r.PtraceRegs) }

func (r *registers) write(tid int) error { return unix.PtraceSetRegs(tid, &r.PtraceRegs) }

// native reports whether the thread runs 64-bit code.
func (r *registers) native() bool { return r.Cs == longMode }

// at returns the address of the next instruction.
func (r *registers) at() uint64 { return r.Rip }

// freeStack returns the address below which the stack is unused: past the red zone of 128 bytes.
func (r *registers) freeStack() uint64 { return (r.Rsp - 128) &^ 15 }

// enter sets the registers up for a system call. It invalidates Orig_rax so that the kernel does not restart an
// interrupted call instead.
func (r *registers) enter(entry, nr uint64, args []uint64) {
	r.Rip, r.Rax, r.Orig_rax = entry, nr, ^uint64(0)
	for i, to := range []*uint64{&r.Rdi, &r.Rsi, &r.Rdx, &r.R10, &r.R8, &r.R9} {
		if i < len(args) {
			*to = args[i]
		}
	}
}

// skip cancels the system call that the thread is entering.
func (r *registers) skip() { r.Orig_rax = ^uint64(0) }

// call returns the number and the first argument of the system call that the thread is in.
func (r *registers) call() (nr, first uint64) { return r.Orig_rax, r.Rdi }

func (r *registers) result() int64 { return int64(r.Rax) }

// interrupted lists the calls that fail with EINTR when a thread is stopped, even if no handler runs (signal(7)). All
// are safe to restart.
var interrupted = []uint64{
	unix.SYS_EPOLL_WAIT, unix.SYS_EPOLL_PWAIT, unix.SYS_EPOLL_PWAIT2, unix.SYS_SEMOP, unix.SYS_SEMTIMEDOP, unix.SYS_IO_GETEVENTS,
	unix.SYS_IO_PGETEVENTS, unix.SYS_RT_SIGTIMEDWAIT, unix.SYS_RECVFROM, unix.SYS_RECVMSG, unix.SYS_ACCEPT, unix.SYS_ACCEPT4,
}

// restart makes the kernel restart a call that our stop interrupted with EINTR.
func (r *registers) restart() {
	restartNoHandler := int64(-514) // ERESTARTNOHAND: EINTR if a handler runs, otherwise restart
	if int64(r.Rax) == -int64(unix.EINTR) && int64(r.Orig_rax) >= 0 && slices.Contains(interrupted, r.Orig_rax) {
		r.Rax = uint64(restartNoHandler)
	}
}

// indexEntry returns the offset of a system call instruction in code, or -1.
func indexEntry(code []byte) int { return bytes.Index(code, entryCode) }
