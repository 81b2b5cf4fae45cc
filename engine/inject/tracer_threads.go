package inject

import (
	"errors"
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// A process in a user namespace may not choose the ids of its threads. The restore tracer (tracer.go) therefore removes
// set_tid from each clone3, and writes ns_last_pid just before the call, so that the kernel picks the wanted id. Other
// programs get no CPU at that moment (spinners.go). If one takes the id all the same, the tracer tries again.

const (
	// Offsets in struct clone_args.
	cloneExitSignal, cloneSetTid, cloneSetTidSize = 32, 64, 72
	// How often, and at what interval, a clone3 is repeated while another program has the wanted id.
	cloneTries, clonePause = 100, 10 * time.Millisecond
)

// makeThreads takes over a process that has stopped in the clone3 for its second thread. It moves the process into the
// namespaces, lets it create all its threads, and detaches from it.
func (u *restoreTracer) makeThreads(pid int) error {
	t := &thread{tid: pid}
	all := ^uint64(0)
	if err := errors.Join(ptrace(ptraceGetSigMask, pid, sigSetSize, uintptr(unsafe.Pointer(&t.mask))),
		ptrace(ptraceSetSigMask, pid, sigSetSize, uintptr(unsafe.Pointer(&all)))); err != nil {
		return fmt.Errorf("block the signals of pid %d: %w", pid, err)
	}
	if _, err := u.handleNewThread(t, 0); err != nil {
		return err
	}
	if err := t.enter(u.Into); err != nil {
		return err
	}
	counter, err := openPidCounter(u.cpus)
	if err != nil {
		return err
	}
	defer counter.Close()
	if err := t.again(); err != nil {
		return err
	}
	back := hurry(pid)
	for range u.Threads[pid] {
		if err = u.makeThread(t, counter); err != nil {
			break
		}
	}
	if back(); err != nil {
		return fmt.Errorf("make a thread of pid %d: %w", pid, err)
	}
	return errors.Join(ptrace(ptraceSetSigMask, pid, sigSetSize, uintptr(unsafe.Pointer(&t.mask))), t.detach())
}

// handleNewThread lets the thread that t has just created run if it has the id want, and otherwise ends it. Afterwards
// t is stopped at the exit from its clone3, with its registers saved.
func (u *restoreTracer) handleNewThread(t *thread, want int) (kept bool, err error) {
	id, err := unix.PtraceGetEventMsg(t.tid)
	if err != nil {
		return false, err
	}
	if err := t.saved.read(t.tid); err != nil {
		return false, err
	}
	_, t.cloneArgs = t.saved.call()
	child := &thread{tid: int(id)}
	if !u.waiting[child.tid] {
		_, _, err = u.next(child.tid)
	}
	if delete(u.waiting, child.tid); err == nil && child.tid == want {
		kept, err = true, child.detach()
	} else if err == nil {
		err = child.exit()
	}
	if err == nil {
		err = t.step()
	}
	if err == nil {
		err = t.saved.read(t.tid)
	}
	t.entry = t.saved.at() - entrySize
	return kept, err
}

// exit makes a new thread, which is stopped just after the clone3 that created it, call exit(2).
func (t *thread) exit() error {
	var r registers
	if err := r.read(t.tid); err != nil {
		return err
	}
	r.enter(r.at()-entrySize, unix.SYS_EXIT, []uint64{0})
	if err := errors.Join(r.write(t.tid), unix.PtraceCont(t.tid, 0)); err != nil {
		return err
	}
	if _, ws, err := nextEvent(t.tid); err != nil || !ws.Exited() {
		return errors.Join(err, fmt.Errorf("thread %d has not ended as it was told", t.tid))
	}
	return nil
}

// again makes the thread repeat the clone3 at whose end its registers were saved.
func (t *thread) again() error {
	r := t.saved
	r.enter(t.entry, unix.SYS_CLONE3, []uint64{t.cloneArgs})
	return r.write(t.tid)
}

// step runs a thread up to the beginning or the end of a system call.
func (t *thread) step() error {
	for signal := 0; ; {
		if err := unix.PtraceSyscall(t.tid, signal); err != nil {
			return err
		}
		_, ws, err := nextEvent(t.tid)
		if err == nil && !ws.Stopped() {
			err = fmt.Errorf("thread %d ended: %w", t.tid, unix.ESRCH)
		}
		if err != nil || ws.StopSignal() == syscallStop {
			return err
		}
		signal = signalOf(ws)
	}
}

// toClone runs a thread that is outside a system call up to the beginning of its next clone3, and returns the address of
// the arguments.
func (t *thread) toClone() (uint64, error) {
	for {
		var r registers
		err := t.step()
		if err == nil {
			err = r.read(t.tid)
		}
		if nr, first := r.call(); err != nil || nr == unix.SYS_CLONE3 {
			return first, err
		}
		if err := t.step(); err != nil {
			return 0, err
		}
	}
}

// makeThread runs a process through its next clone3, and repeats the call until the new thread has the id that set_tid
// asked for.
func (u *restoreTracer) makeThread(t *thread, counter pidCounter) error {
	want := 0
	for try := range cloneTries {
		args, err := t.toClone()
		if err == nil && try == 0 {
			want, err = t.takeSetTid(args)
		}
		if err != nil {
			return err
		}
		if err := u.cloneAs(t, want, counter); err != nil {
			return err
		}
		if kept, err := u.handleNewThread(t, want); kept || err != nil {
			return err
		}
		if err := t.again(); err != nil {
			return err
		}
		wait.For(clonePause)
	}
	return fmt.Errorf("the id %d is taken by %q", want, proc.Status(want).Value("Name"))
}

// takeSetTid removes the id from the arguments of a clone3, and returns it.
func (t *thread) takeSetTid(args uint64) (int, error) {
	var at, id uint64
	if !t.peek(args+cloneSetTid, &at) || !t.peek(at, &id) {
		return 0, errors.New("CRIU asks for no id")
	}
	_, err := unix.PtracePokeData(t.tid, uintptr(args+cloneSetTid), make([]byte, cloneSetTidSize+8-cloneSetTid))
	return int(int32(id)), err
}

// cloneAs runs a thread from the entry to a clone3 until the new thread exists, which is likely to have the id want.
func (u *restoreTracer) cloneAs(t *thread, want int, counter pidCounter) error {
	if err := counter.assign(t.tid, want); err != nil {
		return err
	}
	// The end of a process that is killed meanwhile is reported only after that of its new thread.
	tid, ws, err := nextEvent(-1)
	for ; err == nil && tid != t.tid; tid, ws, err = nextEvent(-1) {
		u.early = append(u.early, event{tid, ws})
	}
	if err != nil {
		return err
	}
	if int(ws)>>16 == unix.PTRACE_EVENT_CLONE {
		return nil
	}
	var r registers
	if err := r.read(t.tid); err != nil {
		return err
	}
	return unix.Errno(-r.result())
}
