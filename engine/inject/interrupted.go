package inject

import (
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/linux/proc"
)

// Stopping a thread interrupts the system call in which it waits. The methods in this file make that call continue, by
// carrying out a calls.Plan in a thread that thread.stop has stopped.

// decide changes the thread's registers, which are in saved, so that its interrupted call goes on.
func (t *thread) decide(known calls.Thread) (calls.Plan, error) {
	if !t.saved.native() {
		return calls.Plan{}, nil
	}
	known.Memory = t.readMemory
	before := t.saved
	plan := t.saved.decide(known)
	if t.saved == before {
		return plan, nil
	}
	return plan, t.saved.write(t.tid)
}

// ownStack is how far above the stack pointer memory is taken to belong to one thread.
const ownStack = 16 << 10

// continueCall resumes the system call that an injection has interrupted. The process's other threads are running.
func (t *thread) continueCall() error {
	if t.saved.read(t.tid) != nil {
		return nil //nolint:nilerr // it has ended, or has never stopped
	}
	known := calls.Thread{KeptBlock: true, Once: true}
	if t.saved.mayBeInCall() {
		waits, _ := waitsSince(t.since) // without them a timeout starts over
		known.Wait, known.Watched = waits[t.tid], waits != nil
	}
	plan, err := t.decide(known)
	if err == nil {
		err = t.reenter(plan.Reenter)
	}
	if err != nil || plan.Timeout == nil {
		return err
	}
	status := proc.Status(t.tid)
	private := status.Int("Threads") == 1 || plan.Timeout.Address-t.saved.freeStack() < ownStack
	return t.shorten(status.Int("Tgid"), *plan.Timeout, private && !t.halted && !stopPending(status))
}

// rearm recreates the thread's restart block, in which the kernel keeps the deadline of an interrupted sleep. It does
// nothing if r is nil.
func (t *thread) rearm(r *calls.Rearm) error {
	if r == nil || t.dispatches() {
		return nil
	}
	left := r.Deadline.Left(calls.Now())
	if r.Args[r.Arg] = calls.Milliseconds(left); r.Timespec {
		r.Args[r.Arg] = t.saved.freeStack() - timeSize
		if err := t.writeMemory(r.Args[r.Arg], encodeTime(left, time.Nanosecond)); err != nil {
			return err
		}
	}
	t.entry = t.saved.at() - entrySize
	if err := t.blockSignals(); err != nil {
		return err
	}
	result, err := t.callIf(func() error { return unix.PtraceInterrupt(t.tid) }, r.Call, r.Args[:]...)
	if errno, returned := err.(unix.Errno); returned { //nolint:errorlint // callIf returns the call's own result bare
		result, err = -int64(errno), nil
	}
	if err == nil {
		t.saved.setResult(result, r.First)
	}
	if failed := t.stopAgain(); failed != nil {
		return failed
	}
	return errors.Join(err, t.putBack())
}

func signalBit(s unix.Signal) uint64 { return 1 << (s - 1) }

// deliverable returns the signals that a thread would take if it ran.
func deliverable(status proc.Fields) uint64 {
	return (status.Bits("SigPnd") | status.Bits("ShdPnd")) &^ status.Bits("SigBlk")
}

// stopPending reports whether a thread would take a signal that stops its process.
func stopPending(status proc.Fields) bool {
	stops := signalBit(unix.SIGSTOP) | signalBit(unix.SIGTSTP) | signalBit(unix.SIGTTIN) | signalBit(unix.SIGTTOU)
	return deliverable(status)&stops&^status.Bits("SigCgt") != 0
}

// signalWithin is how long a thread may take to stop for a pending signal. It runs on if the kernel drops the signal.
const signalWithin = 100 * time.Millisecond

// maxSignals bounds the signals that a thread takes at once, in case they keep coming.
const maxSignals = 64

// takeSignals lets the thread take its pending signals, and stops it before it runs a handler.
func (t *thread) takeSignals() error {
	for range maxSignals {
		if t.halted || deliverable(proc.Status(t.tid)) == 0 {
			break
		}
		if err := unix.PtraceCont(t.tid, 0); err != nil {
			return err
		}
		err := t.awaitStop(signalWithin)
		if errors.Is(err, ErrStuck) {
			err = t.stop(stopWithin)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stillInCall reports whether no handler has ended the thread's call since its registers were saved.
func (t *thread) stillInCall() bool {
	var now registers
	return now.read(t.tid) == nil && now == t.saved
}

// shorten sets the timeout of the thread's call to the time left. Unless the timeout is scratch, the thread must enter
// the call, and then runs. mayEnter says that it may, and that nobody else reads the timeout meanwhile.
func (t *thread) shorten(pid int, timeout calls.Timeout, mayEnter bool) error {
	if !timeout.Scratch && !mayEnter {
		return nil
	}
	if timeout.Scratch {
		_, err := t.setTimeout(pid, timeout)
		return err
	}
	if err := t.takeSignals(); err != nil {
		return err
	}
	if !t.stillInCall() || t.halted {
		return nil
	}
	if entered, err := t.enterCall(); !entered {
		return err
	}
	undo, failed := t.setTimeout(pid, timeout)
	err := unix.PtraceSyscall(t.tid, 0) // detaching would interrupt the call again
	t.runs = true
	for deadline := time.Now().Add(callWithin); err == nil && failed == nil && time.Now().Before(deadline); nap() {
		if p, err := proc.ThreadStat(pid, t.tid); err != nil || p.State != "R" && p.State != "D" {
			break
		}
	}
	return errors.Join(err, failed, undo())
}

// enterCall lets the kernel restart the thread's call, and stops the thread at its entry. It reports whether no signal
// has come first.
func (t *thread) enterCall() (entered bool, err error) {
	if err := unix.PtraceSyscall(t.tid, 0); err != nil {
		return false, err
	}
	ws, err := t.wait(callWithin)
	switch {
	case err != nil:
		t.runs = true
		return false, err
	case signalOf(ws) != 0:
		return false, errors.Join(t.pass(signalOf(ws)), t.awaitStop(stopWithin))
	}
	return ws.StopSignal() == syscallStop, nil
}
