package inject

import (
	"encoding/binary"
	"errors"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
)

// Supported reports whether this package works on this architecture.
const Supported = true

// The instruction `svc #0` and its length.
const entryCode, entrySize = 0xd4000001, 4

// runnerCode makes the calls of a list of conns.Call for ever. Its first argument is the list's address.
var runnerCode, _ = binary.Append(nil, binary.LittleEndian, []uint32{
	0xaa0003f3, // mov x19, x0
	0xa9400268, // 1: ldp x8, x0, [x19]
	0xa9410a61, // ldp x1, x2, [x19, #16]
	0xf9401263, // ldr x3, [x19, #32]
	entryCode,  // svc #0
	0xf8028660, // str x0, [x19], #40
	0x17fffffb, // b 1b
})

// branchType is PSTATE.BTYPE. It is set between an indirect branch and its target. In code that BTI protects, such as the
// vdso, any instruction but a landing pad then raises SIGILL.
const branchType = 3 << 10

// registers holds a thread's general-purpose registers.
//
// At the entry to and the exit from a system call, the kernel shows its own value in x7 and ignores writes to it. Only
// registers that were read at another stop may therefore be written at another stop.
type registers struct {
	unix.PtraceRegs
	foreign bool // the thread runs 32-bit code, and has a smaller set
}

func (r *registers) bytes() []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(&r.PtraceRegs)), unsafe.Sizeof(r.PtraceRegs))
}

func (r *registers) read(tid int) error { return r.readFrom(ownTracee(tid)) }

func (r *registers) readFrom(t tracee) error {
	n, err := t(unix.PTRACE_GETREGSET, unix.NT_PRSTATUS, r.bytes())
	r.foreign = err == nil && n != len(r.bytes())
	return err
}

func (r *registers) write(tid int) error { return r.writeTo(ownTracee(tid)) }

func (r *registers) writeTo(t tracee) error { return t.set(unix.NT_PRSTATUS, r.bytes()) }

// native reports whether the thread runs 64-bit code.
func (r *registers) native() bool { return !r.foreign }

// at returns the address of the next instruction.
func (r *registers) at() uint64 { return r.Pc }

// freeStack returns the address below which the stack is unused. There is no red zone, but Go keeps a frame pointer just
// below the stack pointer.
func (r *registers) freeStack() uint64 { return (r.Sp - 128) &^ 15 }

// enter sets the registers up for a system call.
func (r *registers) enter(entry, nr uint64, args []uint64) {
	r.Pc, r.Regs[8] = entry, nr
	r.Pstate &^= branchType
	copy(r.Regs[:6], args)
}

// confirm makes sure that the system call which a thread is entering is the one that enter has set up. If the stop has
// interrupted a sleep at the same instruction, the kernel has put restart_syscall in its place.
func confirm(tid int, nr uint64) error {
	return ownTracee(tid).set(unix.NT_ARM_SYSTEM_CALL, binary.NativeEndian.AppendUint32(nil, uint32(nr)))
}

// skip cancels the system call that a thread is entering, and gives it these registers.
func (r *registers) skip(tid int) error { return errors.Join(confirm(tid, ^uint64(0)), r.write(tid)) }

// mayBeInCall reports whether the stop may have interrupted a system call. The registers do not tell.
func (r *registers) mayBeInCall() bool { return true }

// call returns the number and the first argument of the system call that the thread is entering.
func (r *registers) call() (nr, first uint64) { return r.Regs[8], r.Regs[0] }

func (r *registers) result() int64 { return int64(r.Regs[0]) }

// setCall does nothing, because the thread's calls.Wait says which call it was in.
func (r *registers) setCall(int64) {}

// decide changes the registers so that the system call which the stop has interrupted continues. See calls.Decide.
func (r *registers) decide(t calls.Thread) calls.Plan {
	return calls.Decide(&r.PtraceRegs, t, calls.Now())
}

// lockWords returns addresses whose pages a restored thread needs before it goes on.
func (r *registers) lockWords(plan calls.Plan) []uint64 { return calls.LockWords(&r.PtraceRegs, plan) }

// setFourth sets the fourth argument of the thread's call.
func (r *registers) setFourth(arg uint64) { r.Regs[3] = arg }

// setResult sets what the thread's call returns. first is the call's first argument.
func (r *registers) setResult(result int64, first uint64) {
	calls.SetResult(&r.PtraceRegs, result, first)
}

// reenter makes the kernel take the thread's rewound call for one that it has just interrupted with a result code. It
// does nothing if the code is 0.
//
// The kernel notes the code on its way from a system call to the next stop, where ptrace cannot reach it. So the thread
// makes a harmless call with its own call's instruction and first argument, and that gets the code as its result.
func (t *thread) reenter(code int64) error {
	if code == 0 || t.dispatches() {
		return nil
	}
	t.entry = t.saved.Pc
	if err := t.blockSignals(); err != nil {
		return err
	}
	_, err := t.call(unix.SYS_GETPID)
	if err == nil {
		ended := t.saved
		ended.Pc, ended.Regs[0] = t.entry+entrySize, uint64(code)
		if err = unix.PtraceInterrupt(t.tid); err == nil { // first, so that the code cannot reach the program
			err = ended.write(t.tid)
		}
	}
	if failed := t.stopAgain(); failed != nil {
		return failed
	}
	return errors.Join(err, t.putBack())
}

// indexEntry returns the offset of a system call instruction in code, or -1.
func indexEntry(code []byte) int {
	for i := 0; i+entrySize <= len(code); i += entrySize {
		if binary.LittleEndian.Uint32(code[i:]) == entryCode {
			return i
		}
	}
	return -1
}
