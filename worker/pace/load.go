package pace

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
)

// mostAsked is how many threads of a cgroup Load looks at.
const mostAsked = 64

// Load returns how many threads want each processor at this instant, besides the caller and those of a cgroup.
func Load(group string) float64 {
	var average float64
	running := 0
	b, _ := os.ReadFile("/proc/loadavg")
	_, _ = fmt.Sscanf(string(b), "%f %f %f %d/", &average, &average, &average, &running) // else none is known to run
	b, err := os.ReadFile(filepath.Join(group, "cgroup.threads"))
	if err != nil || running <= 1 {
		return 0
	}
	threads := strings.Fields(string(b))
	for i, step := 0, 1+len(threads)/mostAsked; i < len(threads); i += step {
		stat, _ := os.ReadFile("/proc/" + threads[i] + "/task/" + threads[i] + "/stat") // it may have ended
		if bytes.HasPrefix(stat[bytes.LastIndexByte(stat, ')')+1:], []byte(" R")) {
			running -= step
		}
	}
	return float64(max(0, running-1)) / float64(runtime.NumCPU())
}
