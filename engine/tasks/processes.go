package tasks

import (
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/engine/image"
	"drover/internal/linux/bpf"
)

func (k *kernel) readProcess(pid int) (record bpf.Record, err error) {
	err = k.processes.OfThread(pid, func(r bpf.Record) { record = slices.Clone(r) })
	if err == nil && record == nil {
		err = os.ErrProcessDone
	}
	return record, err
}

// Positions in processFields.groups.
const ofGroup, ofSession = 2, 3

// isStopped reports whether a signal has stopped a process.
func (k *kernel) isStopped(r bpf.Record) bool {
	const stopped = 1 // SIGNAL_STOP_STOPPED
	return k.process.signalFlags.Of(r)&stopped != 0
}

// whyUnlikeParent returns "" if a running process differs from its parent only in what describeProcess reads.
func (k *kernel) whyUnlikeParent(r, parent bpf.Record) cause {
	f := k.process
	inGroup := allEqual([]field{f.groups[ofGroup], f.groups[ofSession], f.terminal}, r, parent)
	switch {
	case !allEqual(f.program, r, parent):
		return otherProgram
	case !allEqual(f.directories, r, parent):
		return otherDirectory
	case f.pending.Of(r) != 0:
		return hasSignal
	case f.timers.Of(r) != 0, f.alarmSet.Of(r) == 0 && f.alarmEvery.Of(r) != 0: // setitimer cannot make a periodic timer that has expired
		return hasTimer
	case !inGroup && (!k.leadsSession(r) || f.terminal.Of(r) != 0):
		return otherGroup
	case !allZero(f.unused, r) || !allEqual(f.equal, r, parent) || f.exitSignal.Of(r) != uint64(unix.SIGCHLD) ||
		(f.memoryFlags.Of(r)^f.memoryFlags.Of(parent))&f.memorySettings != 0:
		return otherState
	}
	return ""
}

func (k *kernel) leadsSession(r bpf.Record) bool {
	return k.process.groups[ofSession].Of(r) == k.process.pid.Of(r)
}

// describeProcess returns a fork without its threads, mappings and descriptors.
func (k *kernel) describeProcess(r bpf.Record) image.Fork {
	const dumpableBits = 3
	f := k.process
	fork := image.Fork{
		OwnSession: k.leadsSession(r), OOMScore: int32(int16(f.oomScore.Of(r))), Umask: uint32(f.umask.Of(r)), Dumpable: uint32(f.dumpable.Of(r) & dumpableBits),
	}
	for i, word := range f.actions {
		if signal := unix.Signal(i/4 + 1); signal != unix.SIGKILL && signal != unix.SIGSTOP {
			fork.Actions[i/4][i%4] = word.Of(r)
		}
	}
	for i, word := range f.limits {
		fork.Limits[i/2][i%2] = word.Of(r)
	}
	for i, word := range f.sections {
		fork.Sections[i] = word.Of(r)
	}
	every, left := time.Duration(f.alarmEvery.Of(r)), time.Duration(0)
	if f.alarmSet.Of(r) != 0 {
		left = max(time.Microsecond, time.Duration(calls.Instant(f.alarmAt.Of(r))-calls.Now()))
	}
	for i, d := range []time.Duration{every, left} {
		fork.Alarm[2*i], fork.Alarm[2*i+1] = uint64(d/time.Second), uint64(d%time.Second/time.Microsecond)
	}
	return fork
}
