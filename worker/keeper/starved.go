package keeper

import (
	"os"
	"path/filepath"
	"strconv"
	"time"

	"drover/worker/stat"
)

// overdue reports whether a filler has missed several heartbeats. Only then is its activity worth reading.
func overdue(lock *os.File) bool {
	info, err := lock.Stat()
	return err == nil && time.Since(info.ModTime()).Abs() > 4*BeatEvery
}

// activity reports whether a thread of a process runs or waits for a CPU, and how much CPU time the process has used.
func activity(pid int) (runnable bool, used time.Duration) {
	p, err := stat.Read(pid)
	if err != nil {
		return false, 0
	}
	threads, _ := filepath.Glob("/proc/" + strconv.Itoa(pid) + "/task/*/stat") // the pattern is valid
	for _, path := range threads {
		b, _ := os.ReadFile(path) // a thread that has ended is not runnable
		if t, ok := stat.Parse(string(b)); ok && t.State == "R" {
			return true, p.CPU
		}
	}
	return false, p.CPU
}
