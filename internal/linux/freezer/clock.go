package freezer

import (
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Now returns the kernel's own CLOCK_BOOTTIME, as BPF programs see it. Nobody can set it, and it goes on while the
// machine is suspended.
func Now() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts) // every kernel with cgroup v2 has it
	return time.Duration(ts.Nano()) - offset()
}

// offset returns what this process's time namespace adds to the clock.
var offset = sync.OnceValue(func() time.Duration { return proc.ClockOffset(proc.Self, "boottime") })

// checkEvery is the longest interval between two checks of a lease, and checkExpiredEvery the interval once it has
// expired.
const checkEvery, checkExpiredEvery = 500 * time.Millisecond, 20 * time.Millisecond

// Await sleeps until Enforce is next due for any of the cgroups. Unlike Go's timers it counts a suspend.
func Await(cgroups ...string) {
	now, wait := Now(), checkEvery
	for _, cgroup := range cgroups {
		switch left, leased := Left(cgroup); {
		case leased && left > 0:
			wait = min(wait, left)
		case leased:
			wait = min(wait, checkExpiredEvery)
		}
	}
	at := unix.NsecToTimespec(int64(now + wait + offset()))
	_ = unix.ClockNanosleep(unix.CLOCK_BOOTTIME, unix.TIMER_ABSTIME, &at, nil) // a signal only ends it early
}
