package criu

import (
	"context"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// addLateSignals adds to the images the signals that have come during the dump.
func (d *dump) addLateSignals() error {
	images := osfile.Path(d.s.images, ".")
	threads, err := d.handover.noted()
	statuses, _ := parallel.Map(threads, func(t stoppedThread) (proc.Fields, error) { return proc.ThreadStatus(t.pid, t.tid), nil })
	for i, t := range threads {
		if statuses[i].First("State") == "Z" {
			continue
		}
		if err == nil && t.tid == t.pid && statuses[i].Bits("ShdPnd") != 0 {
			err = d.addSignals(images, t, true)
		}
		if err == nil && statuses[i].Bits("SigPnd") != 0 {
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
	pending, err := injector.PendingSignals(context.Background(), criu, pidfd, d.idForCRIU(t), shared)
	if err != nil {
		return err
	}
	return image.AddSignals(images, t.innerPid, t.innerTid, shared, pending)
}
