package criu

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// signalQueue is the queue of a thread, or of its process.
type signalQueue struct {
	stoppedThread
	shared bool
}

// findLateSignals returns the queues that have signals, some of which may have come during the dump.
func (d *dump) findLateSignals() (all []signalQueue, err error) {
	threads, err := d.handover.noted()
	if err == nil && d.tasks.any() { // their tracer finds out much faster than /proc
		_, _ = d.tasks.contexts() // the injector serves one request at a time
		var signalled map[int]bool
		signalled, err = d.tasks.injector.SignalledHidden(context.Background())
		threads = slices.DeleteFunc(slices.Clone(threads), func(t stoppedThread) bool { return d.tasks.hides(t.tid) && !signalled[t.tid] })
	}
	statuses, _ := parallel.Map(threads, func(t stoppedThread) (proc.Fields, error) { return proc.ThreadStatus(t.pid, t.tid), nil })
	for i, t := range threads {
		if statuses[i].First("State") == "Z" {
			continue
		}
		if t.tid == t.pid && statuses[i].Bits("ShdPnd") != 0 {
			all = append(all, signalQueue{t, true})
		}
		if statuses[i].Bits("SigPnd") != 0 {
			all = append(all, signalQueue{t, false})
		}
	}
	return all, errs.WrapAs(errs.Failed, err, "dump pid %d: note what its threads wait for", d.tree.Pid)
}

// addLateSignals adds to the images the signals of those queues that they lack.
func (d *dump) addLateSignals(queues []signalQueue) error {
	for _, q := range queues {
		pending, err := d.pendingSignals(q)
		if err == nil {
			err = image.AddSignals(osfile.Path(d.s.images, "."), q.innerPid, q.innerTid, q.shared, pending)
		}
		if err != nil {
			return errs.WrapAs(errs.Failed, err, "dump pid %d: note the signals of thread %d", d.tree.Pid, q.tid)
		}
	}
	return nil
}

func (d *dump) pendingSignals(q signalQueue) ([][]byte, error) {
	injector, criu := d.handover.Injector(), d.s.cmd.Process.Pid
	if d.tasks.hides(q.tid) {
		return d.tasks.injector.HiddenSignals(context.Background(), q.tid, q.shared)
	}
	if injector == nil {
		return nil, nil
	}
	pidfd, err := unix.PidfdOpen(criu, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(pidfd)
	return injector.PendingSignals(context.Background(), criu, pidfd, d.idForCRIU(q.stoppedThread), q.shared)
}
