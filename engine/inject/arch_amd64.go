package inject

import (
	"bytes"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
)

// Supported reports whether this package works on this architecture.
const Supported = true

// entryCode is the instruction `syscall`.
var entryCode = []byte{0x0f, 0x05}

const entrySize = 2

// runnerCode makes the calls of a list of conns.Call for ever. Its first argument is the list's address.
var runnerCode = []byte{
	0x48, 0x89, 0xfb, //       mov %rdi, %rbx
	0x48, 0x8b, 0x03, //       1: mov (%rbx), %rax
	0x48, 0x8b, 0x7b, 0x08, // mov 8(%rbx), %rdi
	0x48, 0x8b, 0x73, 0x10, // mov 16(%rbx), %rsi
	0x48, 0x8b, 0x53, 0x18, // mov 24(%rbx), %rdx
	0x4c, 0x8b, 0x53, 0x20, // mov 32(%rbx), %r10
	0x0f, 0x05, //             syscall
	0x48, 0x89, 0x03, //       mov %rax, (%rbx)
	0x48, 0x83, 0xc3, 0x28, // add $40, %rbx
	0xeb, 0xe2, //             jmp 1b
}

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

// confirm makes sure that the system call which a thread is entering is the one that enter has set up.
func confirm(int, uint64) error { return nil }

// skip cancels the system call that a thread is entering, and gives it these registers.
func (r *registers) skip(tid int) error {
	not := *r
	not.Orig_rax = ^uint64(0)
	return not.write(tid)
}

// mayBeInCall reports whether the stop may have interrupted a system call.
func (r *registers) mayBeInCall() bool { return int64(r.Orig_rax) >= 0 }

// call returns the number and the first argument of the system call that the thread is entering.
func (r *registers) call() (nr, first uint64) { return r.Orig_rax, r.Rdi }

func (r *registers) result() int64 { return int64(r.Rax) }

// setCall says which call the thread was in.
func (r *registers) setCall(nr int64) { r.Orig_rax = uint64(nr) }

// decide changes the registers so that the system call which the stop has interrupted continues. See calls.Decide.
func (r *registers) decide(t calls.Thread) calls.Plan {
	return calls.Decide(&r.PtraceRegs, t, calls.Now())
}

// lockWords returns addresses whose pages a restored thread needs before it goes on.
func (r *registers) lockWords(calls.Plan) []uint64 { return calls.LockWords(&r.PtraceRegs) }

// setFourth sets the fourth argument of the thread's call.
func (r *registers) setFourth(arg uint64) { r.R10 = arg }

// setResult sets what the thread's call returns.
func (r *registers) setResult(result int64, _ uint64) { r.Rax = uint64(result) }

// reenter does nothing, because the registers tell the kernel all about an interrupted call.
func (*thread) reenter(int64) error { return nil }

// indexEntry returns the offset of a system call instruction in code, or -1.
func indexEntry(code []byte) int { return bytes.Index(code, entryCode) }
