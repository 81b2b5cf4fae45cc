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
	set := func(tids []int, to *unix.SchedAttr) {
		for _, tid := range tids {
			_ = unix.SchedSetAttr(tid, to, 0) // it may have ended
		}
	}
	others := func() []int {
		tids, _ := proc.Threads(os.Getpid()) // it is this process
		return slices.DeleteFunc(tids, func(tid int) bool { return tid == self })
	}
	if was, err := unix.SchedGetAttr(self, 0); err == nil {
		set(append(others(), self), &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: 1})
		defer func() { set(append([]int{self}, others()...), was) }() // new threads have inherited it
	}
	f()
}
