package pace

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// The shares of a saturated host's CPUs that copying may use.
const (
	yieldingShare = 0.08
	pressingShare = 0.3
)

// lookEvery is how often Yield reads the pressure.
const lookEvery = 50 * time.Millisecond

// Yield returns a CPU that counts only the time taken from these cgroups: what this process uses while they need most
// of the CPUs and are waiting for them. All moves on a host share that budget. It never waits for a stance that does
// not yield, or without pressure information (psi=0).
func Yield(s Stance, groups ...string) *CPU {
	share, yields := map[Stance]float64{Yielding: yieldingShare, Pressing: pressingShare}[s]
	if !yields {
		return nil
	}
	begun, t := time.Now(), taken{cores: runtime.NumCPU()}
	return newCPU(share*float64(t.cores), func() (at, used time.Duration) {
		at = time.Since(begun)
		if t.groups == nil || at-t.at >= lookEvery {
			now := make([]demand, len(groups))
			for i, g := range groups {
				now[i] = demand{figure(g, "cpu.stat", "usage_usec "), figure(g, "cpu.pressure", "total=")}
			}
			t.look(at, processorTime(), now)
		}
		return at, t.sum
	})
}

// demand is a cgroup's total CPU time and CPU wait time. The wait time is averaged over the CPUs.
type demand struct{ ran, waited time.Duration }

// taken adds up the CPU time that was taken from others.
type taken struct {
	cores    int
	at, used time.Duration
	groups   []demand
	sum      time.Duration
}

// look adds new readings. It ignores groups that need less than three quarters of the CPUs, whose waits are just
// wake-up latency.
func (t *taken) look(at, used time.Duration, now []demand) {
	most := time.Duration(0)
	for i, before := range t.groups {
		waited := (now[i].waited - before.waited) * time.Duration(t.cores)
		if now[i].ran-before.ran+waited >= (at-t.at)*time.Duration(t.cores)*3/4 {
			most = max(most, waited)
		}
	}
	t.sum += min(used-t.used, most)
	t.at, t.used, t.groups = at, used, now
}

// figure returns the microseconds that follow a key in a cgroup's file, 0 if there are none.
func figure(group, file, key string) time.Duration {
	b, _ := os.ReadFile(filepath.Join(group, file))
	_, rest, _ := strings.Cut(string(b), key)
	value, _, _ := strings.Cut(rest, "\n")
	n, _ := strconv.ParseInt(value, 10, 64)
	return time.Duration(n) * time.Microsecond
}
