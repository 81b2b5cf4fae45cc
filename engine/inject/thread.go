package inject

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/linux/proc"
)

// include/uapi/linux/ptrace.h
const (
	ptraceGetSigMask      = 0x420a
	ptraceSetSigMask      = 0x420b
	ptraceGetRseq         = 0x420f
	ptraceGetUserDispatch = 0x4211
	ptraceSuspendSeccomp  = 1 << 21
	eventStop             = 128 // PTRACE_EVENT_STOP, in the third byte of a wait status
	syscallStop           = unix.SIGTRAP | 0x80
	sigSetSize            = 8
)

// Timeouts for a thread. A busy machine or a tight cpu.max can delay any step, and only the first is safe to abandon.
const (
	stopWithin = time.Second     // for the first stop; an uninterruptible sleep prevents it
	callWithin = 5 * time.Second // for entering a call; a frozen cgroup prevents it
	stepWithin = time.Minute     // for each later step, until the thread is restored
)

// thread is a traced thread of another process. All its methods must run on the OS thread that attached to it.
type thread struct {
	tid   int
	entry uint64 // address of a system call instruction there
	saved registers
	wide  []byte // the vector registers that a system call discards, or nil
	mask  uint64 // signals blocked
	away  bool   // release must restore its registers and signal mask
	runs  bool   // it has been resumed and its next stop not seen

	since  calls.Instant // just before it was stopped
	yields bool          // waiting for it leaves the CPU to others
	blocks bool          // waiting for it has no limit, and is faster; only for an injector whose client kills it or the thread
	halted bool          // a signal has stopped its process

	cloneArgs uint64 // of its last clone3; on arm64 the result overwrites that argument
}

// withThread stops a thread, runs f and resumes the thread unchanged.
func withThread(tid, pidfd int, entry uint64, f func(*thread) error, stopped *time.Duration) error {
	return asTracer(func() error { return traced(&thread{tid: tid, entry: entry}, pidfd, f, stopped) })
}

// asTracer runs f on an OS thread that has exited when it returns. The kernel then has detached from whatever f has
// left traced, also from a thread that is not stopped.
func asTracer(f func() error) error {
	done, tracer := make(chan error, 1), 0
	go func() {
		runtime.LockOSThread() // never unlocked
		if unix.Gettid() == os.Getpid() {
			defer runtime.UnlockOSThread() // the main thread cannot end
			done <- asTracer(f)
			return
		}
		tracer = unix.Gettid()
		done <- f()
	}()
	err := <-done
	for tracer != 0 && unix.Tgkill(os.Getpid(), tracer, 0) == nil {
		nap()
	}
	return err
}

func traced(t *thread, pidfd int, f func(*thread) error, stopped *time.Duration) error {
	if err := t.seize(); err != nil {
		return err
	}
	if err := unix.PidfdSendSignal(pidfd, 0, nil, 0); err != nil {
		return fmt.Errorf("%w: pid %d ended", unix.ESRCH, t.tid) // the pid may be reused; our thread's exit detaches
	}
	t.since = calls.Now()
	if err := t.stop(stopWithin); err != nil {
		return err
	}
	since := time.Now()
	defer func() { *stopped = time.Since(since) }()
	err := t.prepare()
	if err == nil {
		err = f(t)
	}
	return errors.Join(err, t.release())
}

// seize attaches without stopping.
func (t *thread) seize() error {
	err := ptrace(unix.PTRACE_SEIZE, t.tid, 0, unix.PTRACE_O_TRACESYSGOOD|ptraceSuspendSeccomp)
	// suspending filters needs CAP_SYS_ADMIN and a kernel with CRIU's options
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EINVAL) {
		if proc.Status(t.tid).Int("Seccomp") != 0 {
			return fmt.Errorf("trace thread %d: %w", t.tid, ErrSeccomp)
		}
		err = ptrace(unix.PTRACE_SEIZE, t.tid, 0, unix.PTRACE_O_TRACESYSGOOD)
	}
	if err != nil {
		if by := proc.Status(t.tid).Int("TracerPid"); by != 0 {
			return fmt.Errorf("trace thread %d, which pid %d traces: %w", t.tid, by, err)
		}
		return fmt.Errorf("trace thread %d: %w", t.tid, err)
	}
	return nil
}

// stop interrupts the thread and waits until it stops just before signal delivery. It forwards signals that arrive
// first.
func (t *thread) stop(within time.Duration) error {
	if err := unix.PtraceInterrupt(t.tid); err != nil {
		return fmt.Errorf("interrupt thread %d: %w", t.tid, err)
	}
	return t.awaitStop(within)
}

// awaitStop waits, for a limited time, until a thread that was interrupted with ptrace has stopped.
func (t *thread) awaitStop(within time.Duration) error {
	for {
		ws, err := t.wait(within)
		if err != nil {
			return err
		}
		if int(ws)>>16 == eventStop {
			t.halted = ws.StopSignal() != unix.SIGTRAP
			return nil
		}
		if err := t.pass(signalOf(ws)); err != nil {
			return fmt.Errorf("pass a signal on to thread %d: %w", t.tid, err)
		}
	}
}

// pass delivers the signal that has stopped the thread, which stops again before it runs the handler. Any stop cancels
// an earlier interruption.
func (t *thread) pass(signal int) error {
	return errors.Join(unix.PtraceInterrupt(t.tid), unix.PtraceCont(t.tid, signal))
}

// signalOf returns the signal to forward after a stop, or 0 if ptrace itself caused the stop.
func signalOf(ws unix.WaitStatus) int {
	if int(ws)>>16 != 0 || ws.StopSignal() == syscallStop {
		return 0
	}
	return int(ws.StopSignal())
}

// prepare saves the state that release restores, and blocks all signals.
func (t *thread) prepare() error {
	if err := t.saved.read(t.tid); err != nil {
		return fmt.Errorf("read registers of thread %d: %w", t.tid, err)
	}
	if !t.saved.native() {
		return fmt.Errorf("thread %d: %w", t.tid, ErrForeign)
	}
	if t.dispatches() {
		return fmt.Errorf("thread %d: %w", t.tid, ErrTrapped)
	}
	// The instruction was located before the thread stopped. After an execve in between, jumping there would crash the
	// thread. A later execve is harmless, because it kills this thread first.
	if !t.atEntry() {
		return fmt.Errorf("thread %d has just called execve: %w", t.tid, unix.ESRCH)
	}
	for try := 0; t.inSequence(); try++ { // sequences are short, and the kernel restarts an interrupted one
		if try == 100 {
			return fmt.Errorf("thread %d is always in a restartable sequence: %w", t.tid, ErrStuck)
		}
		if err := unix.PtraceCont(t.tid, 0); err != nil {
			return err
		}
		if err := t.stop(stopWithin); err != nil {
			return err
		}
		if err := t.saved.read(t.tid); err != nil {
			return err
		}
	}
	var err error
	if t.wide, err = readVectors(ownTracee(t.tid)); err != nil {
		return fmt.Errorf("read the vector registers of thread %d: %w", t.tid, err)
	}
	return t.blockSignals()
}

// blockSignals saves the signal mask, and blocks all signals.
func (t *thread) blockSignals() error {
	if err := ptrace(ptraceGetSigMask, t.tid, sigSetSize, uintptr(unsafe.Pointer(&t.mask))); err != nil {
		return fmt.Errorf("read the signal mask of thread %d: %w", t.tid, err)
	}
	all := ^uint64(0)
	t.away = true
	if err := ptrace(ptraceSetSigMask, t.tid, sigSetSize, uintptr(unsafe.Pointer(&all))); err != nil {
		return fmt.Errorf("block the signals of thread %d: %w", t.tid, err)
	}
	return nil
}

// call makes a system call in the thread and returns its result, or the error it returned as a unix.Errno.
func (t *thread) call(nr uint64, args ...uint64) (int64, error) {
	return t.callIf(func() error { return nil }, nr, args...)
}

// callIf is call with a last check: it runs sure at system call entry. If sure fails, callIf cancels the call and
// returns that error.
func (t *thread) callIf(sure func() error, nr uint64, args ...uint64) (int64, error) {
	var not error
	r := t.saved
	r.enter(t.entry, nr, args)
	if err := r.write(t.tid); err != nil {
		return 0, err
	}
	for i, within := range []time.Duration{callWithin, stepWithin} { // entry, then exit
		if i > 0 {
			if not = confirm(t.tid, nr); not == nil {
				not = sure()
			}
			if not != nil {
				if err := t.leaveOut(); err != nil {
					return 0, errors.Join(not, err)
				}
			}
		}
		if err := unix.PtraceSyscall(t.tid, 0); err != nil {
			return 0, err
		}
		for {
			t.runs = true
			ws, err := t.wait(within)
			if err != nil {
				return 0, err
			}
			t.runs = false
			if ws.StopSignal() == syscallStop {
				break
			}
			// SIGSTOP, which cannot be blocked, or SIGCONT
			if err := unix.PtraceSyscall(t.tid, signalOf(ws)); err != nil {
				return 0, err
			}
		}
	}
	if not != nil {
		return 0, not
	}
	if err := r.read(t.tid); err != nil {
		return 0, err
	}
	result := r.result()
	if result < 0 && result > -4096 {
		return 0, unix.Errno(-result)
	}
	return result, nil
}

// release restores the thread and detaches. It writes the registers in the same kind of stop in which they were read,
// so the kernel of x86-64 decides as usual whether to restart an interrupted system call.
func (t *thread) release() error {
	if t.away {
		if err := t.stopAgain(); err != nil {
			return err
		}
		if err := t.putBack(); err != nil {
			return err
		}
	}
	if err := t.continueCall(); err != nil || t.runs {
		return err
	}
	return t.detach()
}

// putBack restores the registers and the signal mask.
func (t *thread) putBack() error {
	err := errors.Join(t.saved.write(t.tid), writeVectors(ownTracee(t.tid), t.wide))
	if e := ptrace(ptraceSetSigMask, t.tid, sigSetSize, uintptr(unsafe.Pointer(&t.mask))); err == nil {
		err = e
	}
	if err != nil {
		return fmt.Errorf("put back the registers of thread %d: %w", t.tid, err)
	}
	t.away, t.wide = false, nil
	return nil
}

// stopAgain brings the thread from any state to the same kind of stop as stop does.
func (t *thread) stopAgain() error {
	if err := unix.PtraceInterrupt(t.tid); err != nil {
		return fmt.Errorf("interrupt thread %d: %w", t.tid, err)
	}
	for signal := 0; ; {
		if !t.runs {
			if err := unix.PtraceCont(t.tid, signal); err != nil { // it stops before its next instruction
				return fmt.Errorf("resume thread %d to stop it again: %w", t.tid, err)
			}
		}
		ws, err := t.wait(stepWithin)
		if err != nil {
			return err
		}
		t.runs, signal = false, signalOf(ws)
		if int(ws)>>16 == eventStop {
			return nil
		}
		if ws.StopSignal() == syscallStop { // it is entering a call that timed out
			if err := t.leaveOut(); err != nil {
				return err
			}
		}
	}
}

// leaveOut cancels the system call that the thread is entering.
func (t *thread) leaveOut() error {
	if err := t.saved.skip(t.tid); err != nil {
		return fmt.Errorf("cancel the system call of thread %d: %w", t.tid, err)
	}
	return nil
}

func (t *thread) detach() error {
	if err := unix.PtraceDetach(t.tid); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("detach from thread %d: %w", t.tid, err)
	}
	return nil
}

// wait returns the thread's next stop. Unless t.blocks is set it polls, because wait4 has no timeout.
func (t *thread) wait(within time.Duration) (unix.WaitStatus, error) {
	const eager = 2000 // polls without sleeping; a running thread stops within microseconds
	deadline, options := time.Now().Add(within), unix.WALL|unix.WNOHANG
	if t.blocks {
		options = unix.WALL
	}
	for i := 0; ; i++ {
		var ws unix.WaitStatus
		pid, err := unix.Wait4(t.tid, &ws, options, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.ECHILD): // another thread's execve has taken its place, which the kernel does not report
			return ws, fmt.Errorf("thread %d was replaced: %w", t.tid, unix.ESRCH)
		case err != nil:
			return ws, fmt.Errorf("wait for thread %d: %w", t.tid, err)
		case pid == t.tid && !ws.Stopped():
			return ws, fmt.Errorf("thread %d ended: %w", t.tid, unix.ESRCH)
		case pid == t.tid:
			return ws, nil
		case i < eager && !t.yields:
		case time.Now().After(deadline):
			return ws, fmt.Errorf("thread %d has not stopped within %s: %w", t.tid, within, ErrStuck)
		default:
			nap()
		}
	}
}

// nap lets other threads run for a moment. Go's timers would sleep for a millisecond.
func nap() { _ = unix.Nanosleep(&unix.Timespec{Nsec: 20_000}, nil) }

// inSequence reports whether the thread is inside a restartable sequence (rseq(2)). An injection there would hide the
// interruption from the kernel, and the thread could continue with stale data.
func (t *thread) inSequence() bool {
	var conf struct {
		Pointer         uint64
		Size, Signature uint32
		Flags, _        uint32
	}
	if err := ptrace(ptraceGetRseq, t.tid, unsafe.Sizeof(conf), uintptr(unsafe.Pointer(&conf))); err != nil || conf.Pointer == 0 {
		return false
	}
	var cs uint64 // struct rseq: cpu_id_start, cpu_id, rseq_cs
	if !t.peek(conf.Pointer+8, &cs) || cs == 0 {
		return false
	}
	var start, length uint64 // struct rseq_cs: version, flags, start_ip, post_commit_offset, abort_ip
	return t.peek(cs+8, &start) && t.peek(cs+16, &length) && t.saved.at()-start < length
}

// atEntry reports whether there is a system call instruction at entry.
func (t *thread) atEntry() bool {
	var word uint64
	return t.peek(t.entry, &word) && indexEntry(binary.LittleEndian.AppendUint64(nil, word)) == 0
}

func (t *thread) peek(addr uint64, v *uint64) bool {
	return ptrace(unix.PTRACE_PEEKDATA, t.tid, uintptr(addr), uintptr(unsafe.Pointer(v))) == nil
}

// dispatches reports whether the thread redirects its system calls to a signal handler (syscall user dispatch).
func (t *thread) dispatches() bool {
	var conf struct{ Mode, Selector, Offset, Len uint64 }
	return ptrace(ptraceGetUserDispatch, t.tid, unsafe.Sizeof(conf), uintptr(unsafe.Pointer(&conf))) == nil && conf.Mode != 0
}

// ptrace makes the system call. The directive keeps what addr and data point to off the stack, which may move.
//
//go:uintptrescapes
func ptrace(request, tid int, addr, data uintptr) error {
	if _, _, e := unix.Syscall6(unix.SYS_PTRACE, uintptr(request), uintptr(tid), addr, data, 0, 0); e != 0 {
		return e
	}
	return nil
}
