package keeper

import (
	"os"
	"time"

	"drover/internal/linux/proc"
)

// overdue reports whether a filler has missed several heartbeats. Only then is its activity worth reading.
func overdue(lock *os.File) bool {
	info, err := lock.Stat()
	return err == nil && time.Since(info.ModTime()).Abs() > 4*BeatEvery
}

// activity reports whether a thread of a process runs or waits for a CPU, and how much CPU time the process has used.
func activity(pid int) (runnable bool, used time.Duration) {
	p, err := proc.Stat(pid)
	if err != nil {
		return false, 0
	}
	return proc.HasThread(pid, func(t proc.Process) bool { return t.State == "R" }), p.CPU
}
