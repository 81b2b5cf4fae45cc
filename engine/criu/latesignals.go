package criu

import (
	"context"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/osfile"
	"drover/internal/proc"
)

// describeThreads adds to the images what the threads are waiting for, and the signals that have come during the dump.
func (d *dump) describeThreads() error {
	images, threads := osfile.Path(d.s.images, "."), stoppedThreads(proc.Below(d.tree.Pid))
	err := writeWaits(images, d.tree.Pid, threads, d.handover.Waits())
	for _, t := range threads {
		if err == nil && t.shared {
			err = d.addSignals(images, t, true)
		}
		if err == nil && t.pending {
			err = d.addSignals(images, t, false)
		}
	}
	return errs.WrapAs(errs.Failed, err, "dump pid %d: note what its threads wait for", d.tree.Pid)
}

func (d *dump) addSignals(images string, t stoppedThread, shared bool) error {
	injector, criu := d.handover.Injector(), d.s.cmd.Process.Pid
	if injector == nil {
		return nil
	}
	pidfd, err := unix.PidfdOpen(criu, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	seen := t.tid
	if d.insidePids {
		seen = t.innerTid
	}
	pending, err := injector.PendingSignals(context.Background(), criu, pidfd, seen, shared)
	if err != nil {
		return err
	}
	return image.AddSignals(images, t.innerPid, t.innerTid, shared, pending)
}
