package pace

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// Shares of a host's processors that copying takes from programs that want them all.
const (
	yieldingShare = 0.08
	pressingShare = 0.3
)

// lookEvery is how often Yield reads the pressure.
const lookEvery = 50 * time.Millisecond

// Yield returns a CPU that counts only the time which this process takes from the processes of these cgroups: what it
// uses while they want most of the processors, and wait for them. It counts the whole process, so the moves of a host
// share it. It holds nobody for a stance that does not yield, or where the kernel keeps no pressure (psi=0).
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

// demand is for how long the processes of a cgroup have run, and for how long some have waited for a processor. The
// latter is an average over the processors.
type demand struct{ ran, waited time.Duration }

// taken adds up the processor time that was taken from others.
type taken struct {
	cores    int
	at, used time.Duration
	groups   []demand
	sum      time.Duration
}

// look takes new readings. Programs that want less than three quarters of the processors wait only to be woken, with
// or without a copy.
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
