package inject

import (
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// inRealTime runs f while this process has the lowest real-time priority. Without the permission it just runs f.
// /proc must be that of this process's pid namespace.
//
// All threads get the priority. A thread that returns from a system call can spin in Go's runtime until another has
// released it. If only the first had the priority, the second would not get their common CPU for a second.
func inRealTime(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	self := unix.Gettid()
	if was, err := unix.SchedGetAttr(self, 0); err == nil {
		realTime := &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1}
		scheduleOthers(self, realTime)
		_ = unix.SchedSetAttr(self, realTime, 0)
		defer func() {
			_ = unix.SchedSetAttr(self, was, 0)
			scheduleOthers(self, was)
		}()
	}
	f()
}

// maxPasses bounds the wait of scheduleOthers for a thread that stays busy.
const maxPasses = 100

// scheduleOthers gives a policy to all threads of this process but self. A thread that is being started has inherited
// the old policy and is not listed yet. So it lists the threads again until each has been seen asleep since its change.
func scheduleOthers(self int, to *unix.SchedAttr) {
	pid, slept := os.Getpid(), map[int]bool{self: true}
	for range maxPasses {
		tids, _ := proc.Threads(pid) // it is this process
		tids = slices.DeleteFunc(tids, func(tid int) bool { return slept[tid] })
		if len(tids) == 0 {
			return
		}
		busy := false
		for _, tid := range tids {
			_ = unix.SchedSetAttr(tid, to, 0) // it may have ended
			p, err := proc.ThreadStat(pid, tid)
			slept[tid] = err != nil || p.State != "R" && p.State != "D"
			busy = busy || !slept[tid]
		}
		if busy {
			nap()
		}
	}
}
