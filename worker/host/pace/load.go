package pace

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// maxAsked is how many threads of a cgroup Load looks at.
const maxAsked = 64

// Load returns the runnable threads per CPU, excluding the caller and those in group. It takes the lowest of several
// readings to ignore bursts, which lasts about 100 ms on a busy host.
func Load(group string) float64 {
	const readings, apart = 25, 4 * time.Millisecond
	load := loadNow(group)
	for i := 1; i < readings && load > 1; i++ {
		wait.For(apart)
		load = min(load, loadNow(group))
	}
	return load
}

// loadNow takes one reading for Load.
func loadNow(group string) float64 {
	var average float64
	running := 0
	b, _ := os.ReadFile("/proc/loadavg")
	_, _ = fmt.Sscanf(string(b), "%f %f %f %d/", &average, &average, &average, &running) // else none is known to run
	b, err := os.ReadFile(filepath.Join(group, "cgroup.threads"))
	if err != nil || running <= 1 {
		return 0
	}
	threads := strings.Fields(string(b))
	for i, step := 0, 1+len(threads)/maxAsked; i < len(threads); i += step {
		tid, _ := strconv.Atoi(threads[i])
		if t, _ := proc.ThreadStat(tid, tid); t.State == "R" { // it may have ended
			running -= step
		}
	}
	return float64(max(0, running-1)) / float64(runtime.NumCPU())
}
