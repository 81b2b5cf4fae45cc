package criu

import (
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/iouring"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// CRIU blocks a thread's signals while it runs code in it, and expects the next stop to be that code's breakpoint. Two
// kinds of pending signal stop the thread anyway. CRIU then discards the signal and fails. After a fault it leaves the
// breakpoint's SIGTRAP pending, which ends the process.
const (
	// faultSignals are dequeued before a SIGTRAP, blocked or not. One is pending if its thread was stopped between the
	// fault and the handler, which is routine for a JVM.
	faultSignals = 1<<(unix.SIGSEGV-1) | 1<<(unix.SIGBUS-1) | 1<<(unix.SIGILL-1) | 1<<(unix.SIGFPE-1) | 1<<(unix.SIGSYS-1)
	// jobSignals stop a traced thread. CRIU handles those that were sent before it stopped their receiver.
	jobSignals = 1<<(unix.SIGSTOP-1) | 1<<(unix.SIGCONT-1)
)

// noSignalInterferes returns an engine.ErrMoment if one of faultSignals or jobSignals is pending in the stopped tree,
// or if CRIU has stopped a thread that runs no code.
// Call it before CRIU runs code in any thread.
func (d *dump) noSignalInterferes() error {
	type thread struct{ pid, tid int }
	var all []thread
	for _, pid := range proc.Tree(d.tree.Pid, d.tree.Cgroup) {
		if d.tasks.hides(pid) {
			continue
		}
		tids, _ := proc.Threads(pid) // a process that has ended has no signals
		for _, tid := range tids {
			if !d.tasks.hides(tid) { // no code runs in those
				all = append(all, thread{pid, tid})
			}
		}
	}
	return parallel.Each(all, func(t thread) error {
		status := proc.ThreadStatus(t.pid, t.tid)
		if iouring.IsWorker(t.pid, t.tid, status) {
			return d.checkWorker(t.pid)
		}
		signals := interferingSignals(status)
		if signals == 0 {
			return nil
		}
		what := "was about to handle a fault"
		if signals&jobSignals != 0 {
			d.engine.churning.Store(d.tree, true) // so that no process runs while another is stopped
			what = "was sent SIGSTOP or SIGCONT"
		}
		return errs.New(errs.Failed, "dump pid %d: its thread %d %s when the service was stopped: %w", d.tree.Pid, t.tid, what, engine.ErrMoment).
			WithNext("try again")
	})
}

// interferingSignals returns the faultSignals and jobSignals that a thread is about to get. A signal that the thread
// blocks was not raised by a fault, and can stay pending for ever, as can those of a zombie.
func interferingSignals(status proc.Fields) uint64 {
	if status.First("State") == "Z" {
		return 0
	}
	return (status.Bits("SigPnd")&(faultSignals|jobSignals) | status.Bits("ShdPnd")&jobSignals) &^ status.Bits("SigBlk")
}

// noteInterruption looks whether CRIU has failed at a SIGSTOP or SIGCONT that was no longer pending when the tree had
// stopped, so that noSignalInterferes has missed it. The next attempt then stops all processes at once.
func (d *dump) noteInterruption() {
	if strings.Contains(errorLines(readTail(osfile.Path(d.s.images, dumpLog))), "task interruption") {
		d.interrupted = true
		d.engine.churning.Store(d.tree, true)
	}
}
