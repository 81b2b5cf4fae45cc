package pace

import (
	"context"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/wait"
)

const (
	// burst is how much unused share can be saved up.
	burst = 100 * time.Millisecond
	// longest caps the wait for past overuse. Unpaced work, such as receiving trees and cut-overs, could otherwise
	// build up hours of debt.
	longest = 10 * time.Second
	// shortest is the minimum sleep in Wait. Waking costs CPU time too, possibly more than a shorter sleep saves.
	// Sleeping longer than needed is credited to later work.
	shortest = time.Millisecond
)

// CPU limits this process to a share of the machine's CPUs, based on its total CPU time (getrusage(2)). It is safe for
// concurrent use.
type CPU struct {
	now    func() (at, used time.Duration)
	adjust func(at, used time.Duration) (cores float64) // returns the next share; nil if the share is fixed

	mu       sync.Mutex
	cores    float64       // the share, in CPUs
	at, used time.Duration // the last reading
	over     time.Duration // CPU time that has been used beyond the share
}

// NewCPU returns a limit of percent of all CPUs. For 0, or 100 and above, it returns nil, which never waits.
func NewCPU(percent int) *CPU {
	if percent <= 0 || percent >= 100 {
		return nil
	}
	return newCPU(float64(percent)/100*float64(runtime.NumCPU()), clock())
}

// clock returns a function that reads the time since now, and this process's CPU time.
func clock() func() (at, used time.Duration) {
	begun := time.Now()
	return func() (at, used time.Duration) { return time.Since(begun), processorTime() }
}

func newCPU(cores float64, now func() (at, used time.Duration)) *CPU {
	c := &CPU{cores: cores, now: now}
	c.at, c.used = now()
	return c
}

// Wait blocks while the share is exceeded, and returns how long it blocked. Call it after every few milliseconds of
// work. Work that is not paced may exceed the share for ever, so it returns after longest at the latest.
func (c *CPU) Wait(ctx context.Context) (waited time.Duration, err error) {
	if c == nil {
		return 0, nil
	}
	begun := time.Now()
	for {
		over, cores := c.owes()
		if over <= 0 || time.Since(begun) >= longest {
			return time.Since(begun), ctx.Err()
		}
		if !wait.Sleep(ctx, min(sampleEvery, max(shortest, time.Duration(float64(over)/cores)))) {
			return time.Since(begun), ctx.Err()
		}
	}
}

// owes returns the CPU time used beyond the share, within the caps, and the share.
func (c *CPU) owes() (over time.Duration, cores float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, used := c.now()
	share := func(d time.Duration) time.Duration { return time.Duration(float64(d) * c.cores) }
	c.over = min(max(c.over+used-c.used-share(at-c.at), -share(burst)), share(longest))
	c.at, c.used = at, used
	if c.adjust != nil {
		c.cores = c.adjust(at, used)
	}
	return c.over, c.cores
}

// processorTime returns this process's user and system CPU time.
func processorTime() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
