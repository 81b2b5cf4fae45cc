package pace

import (
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of /proc/stat (USER_HZ).
const tick = 10 * time.Millisecond

// idleTime returns how long the CPUs that this process may use have been idle in all, or 0 if that is unknown.
func idleTime() time.Duration {
	var allowed unix.CPUSet
	stat, err := os.ReadFile("/proc/stat")
	if err != nil || unix.SchedGetaffinity(0, &allowed) != nil {
		return 0
	}
	return idleIn(string(stat), allowed.IsSet)
}

// idleIn adds up the columns idle and iowait of some CPUs (proc_stat(5)).
func idleIn(stat string, counts func(cpu int) bool) (all time.Duration) {
	for line := range strings.Lines(stat) {
		rest, ok := strings.CutPrefix(line, "cpu")
		if !ok {
			break
		}
		columns := strings.Fields(rest)
		if len(columns) < 6 || rest[0] == ' ' { // the sum of all CPUs has no number
			continue
		}
		if cpu, err := strconv.Atoi(columns[0]); err == nil && counts(cpu) {
			idle, _ := strconv.Atoi(columns[4])
			waiting, _ := strconv.Atoi(columns[5])
			all += time.Duration(idle+waiting) * tick
		}
	}
	return all
}
