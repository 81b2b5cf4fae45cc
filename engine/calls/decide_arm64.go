package calls

import (
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// The instruction `svc #0` and its length.
const callCode, callSize = 0xd4000001, 4

// arm64 lacks these calls, so they get numbers that no call has.
const (
	sysSelect = 1<<63 + iota
	sysPoll
	sysEpollWait
)

// Decide changes the registers of a stopped thread so that its call continues. The thread can safely resume with the new
// registers even if the Plan is not carried out. A handler may then fail to interrupt the call.
//
// The kernel rewinds an interrupted call before the stop, and keeps the result code on its own stack (do_signal in
// arch/arm64/kernel/signal.c). The thread's next system call, which CRIU or the injector makes, loses that code.
func Decide(r *unix.PtraceRegs, t Thread, now Instant) Plan {
	call, found := interrupted(r, t)
	if !found {
		return Plan{}
	}
	d := decision{number: call.Number, args: [6]uint64(r.Regs[:6]), result: call.Result, behind: call.Behind, t: t, now: now}
	d.args[0] = call.First
	switch {
	case d.result == -int64(unix.EINTR):
		d.continueFailed()
	case d.result != restartBlock:
		d.shortenRestarted()
	case !t.Untouched:
		d.result = -int64(unix.EINTR)
		d.continueBlock()
	}
	if t.Untouched && d.result == call.Result {
		return d.plan
	}
	r.Pc, r.Regs[3], r.Regs[8] = d.behind, d.args[3], d.number
	SetResult(r, d.result, call.First)
	if Restarts(d.result) {
		d.plan.Reenter = d.result
	}
	if d.plan.Rearm != nil {
		d.plan.Rearm.First = call.First
	}
	return d.plan
}

// SetResult gives a result to a thread that is behind the instruction of a system call. For a restart code it rewinds the
// call as the kernel does. first is the call's first argument.
func SetResult(r *unix.PtraceRegs, result int64, first uint64) {
	if !Restarts(result) {
		r.Regs[0] = uint64(result)
		return
	}
	r.Regs[0], r.Pc = first, r.Pc-callSize
	if result == restartBlock {
		r.Regs[8] = unix.SYS_RESTART_SYSCALL
	}
}

// interrupted returns the call that a stop has interrupted. The registers must agree with what the Watcher has noted,
// because the thread may have entered a handler since.
func interrupted(r *unix.PtraceRegs, t Thread) (call Interrupted, found bool) {
	call = t.Call
	same := r.Sp == call.Stack && r.Regs[8] == call.Number
	switch {
	case same && call.Result == -int64(unix.EINTR) && r.Pc == call.Behind && int64(r.Regs[0]) == call.Result:
		return call, true
	case same && Restarts(call.Result) && r.Pc+callSize == call.Behind && r.Regs[0] == call.First:
		return call, true
	case r.Regs[8] == unix.SYS_RESTART_SYSCALL && atCall(r.Pc, t.Memory): // it has not run since an earlier stop
		return Interrupted{unix.SYS_RESTART_SYSCALL, r.Regs[0], restartBlock, r.Pc + callSize, r.Sp}, true
	}
	return Interrupted{}, false
}

func atCall(address uint64, memory func(uint64, []byte) int) bool {
	var code [callSize]byte
	return memory(address, code[:]) == len(code) && binary.LittleEndian.Uint32(code[:]) == callCode
}

// LockWords returns the addresses that may be the word of a lock with priority inheritance, which a thread is about to
// hand to the kernel. The kernel does not wait for a missing page there: the call fails with EFAULT, and glibc aborts.
// A running thread has always touched the word before. Call it after Decide, with its Plan.
func LockWords(r *unix.PtraceRegs, plan Plan) []uint64 {
	switch {
	case plan == Plan{}:
		return r.Regs[:]
	case r.Regs[8] == unix.SYS_FUTEX && slices.Contains(futexLocks, r.Regs[1]&futexCommand):
		return []uint64{r.Regs[0], r.Regs[4]}
	}
	return nil
}
