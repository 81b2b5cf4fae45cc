package criu

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/engine/calls"
	"drover/engine/image"
	"drover/engine/iouring"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// stoppedThread is a thread of a tree that does not run.
type stoppedThread struct {
	pid, tid           int // on this host
	innerPid, innerTid int // in the images
}

func stoppedThreads(pids []int) (all []stoppedThread) {
	for _, pid := range pids {
		tids, _ := proc.Threads(pid) // it may have been killed
		for _, tid := range tids {
			all = append(all, stoppedThread{pid: pid, tid: tid})
		}
	}
	all, _ = parallel.Map(all, func(t stoppedThread) (stoppedThread, error) {
		status := proc.ThreadStatus(t.pid, t.tid)
		if iouring.IsWorker(t.pid, t.tid, status) {
			return stoppedThread{}, nil
		}
		t.innerPid, t.innerTid = status.Last("NStgid"), status.Last("NSpid")
		return t, nil
	})
	return slices.DeleteFunc(all, func(t stoppedThread) bool { return t.tid == 0 })
}

// waitsImage records the system calls in which a dumped tree's threads were waiting. CRIU and releases before 0.4.0
// ignore it.
const waitsImage, waitsVersion = "drover-waits.img", 1

// dumpedWaits is the content of waitsImage. Its times are those of the tree's own clock, which goes on in a restored
// tree.
type dumpedWaits struct {
	Version int           `json:"version"`
	Now     calls.Instant `json:"now"`
	Waits   calls.Waits   `json:"waits"` // by the ids of the images
}

func clockOffset(pid int) time.Duration { return proc.ClockOffset(pid, "monotonic") }

func writeWaits(images string, root int, threads []stoppedThread, waits calls.Waits) error {
	path := filepath.Join(images, waitsImage)
	if waits == nil {
		return errs.Except(os.Remove(path), fs.ErrNotExist) // of an earlier attempt
	}
	offset := clockOffset(root)
	dumped := dumpedWaits{waitsVersion, calls.Now().Add(offset), calls.Waits{}}
	for _, t := range threads {
		if w, has := waits[t.tid]; has {
			dumped.Waits[t.innerTid] = w.Shift(offset)
		}
	}
	text, err := json.Marshal(dumped)
	if err != nil {
		return err
	}
	return os.WriteFile(path, text, 0o600)
}

// readWaits returns the waits of the threads that were dumped, or restored from the images. They are nil if the images
// have none.
func readWaits(images string, root int, threads []stoppedThread) (calls.Waits, error) {
	text, err := osfile.ReadPlain(filepath.Join(images, waitsImage))
	var dumped dumpedWaits
	if err == nil {
		err = json.Unmarshal(text, &dumped)
	}
	if err != nil || dumped.Version != waitsVersion {
		return nil, errs.Except(err, fs.ErrNotExist)
	}
	// A clock that has gone back must not make a timeout longer.
	shift := min(-clockOffset(root), time.Duration(calls.Now()-dumped.Now))
	waits := calls.Waits{}
	for _, t := range threads {
		if w, has := dumped.Waits[t.innerTid]; has {
			waits[t.tid] = w.Shift(shift)
		}
	}
	return waits, nil
}

// restoredCalls returns how the interrupted system calls of a restored tree continue.
func (r *restore) restoredCalls(images string) (all calls.Resumption, err error) {
	threads := slices.Clone(r.shown)
	if r.clones == nil {
		threads = stoppedThreads(proc.Below(r.pid))
	}
	all = calls.Resumption{Cgroup: r.cgroup, Restored: map[int]int64{}, Registers: registersOf(r.registers, threads)}
	for _, t := range threads {
		call, unread := image.SystemCall(images, t.innerTid)
		if err = errors.Join(err, unread); call >= 0 {
			all.Restored[t.tid] = call
		}
	}
	for _, c := range r.clones {
		if threads = append(threads, stoppedThread{pid: c.Pid, tid: c.Tid, innerTid: c.Inner}); c.Call >= 0 {
			all.Restored[c.Tid] = c.Call
		}
	}
	for _, t := range threads {
		if t.tid == t.pid {
			all.Pids = append(all.Pids, t.pid)
		}
	}
	var unread error
	all.Waits, unread = readWaits(images, r.pid, threads)
	return all, errors.Join(err, unread)
}
