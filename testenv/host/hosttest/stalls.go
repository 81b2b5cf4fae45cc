package hosttest

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// stallTick is how often a test looks whether the machine lets it run.
const stallTick = 100 * time.Millisecond

// stall is a time in which a thread that wanted a CPU got none.
type stall struct {
	took  time.Duration
	ended time.Time
}

// stalls knows the longest stall of this process. All beds share the machine's CPUs, so the daemons may have stalled
// too. That tells a timeout that the machine has caused from one that drover has.
type stalls struct {
	longest atomic.Pointer[stall]
	// jump is the largest step of the wall clock against the monotonic one. A virtual machine that was paused shows as
	// such a step, and not as a stall.
	jump atomic.Pointer[stall]
}

// watchStalls measures until ctx ends.
func watchStalls(ctx context.Context) *stalls {
	s := &stalls{}
	s.longest.Store(&stall{ended: time.Now()})
	s.jump.Store(&stall{ended: time.Now()})
	go func() {
		for ctx.Err() == nil {
			due := time.Now().Add(stallTick)
			time.Sleep(stallTick)
			if late := time.Since(due); late > s.longest.Load().took {
				s.longest.Store(&stall{late, time.Now()})
			}
			now := time.Now()
			if step := now.Round(0).Sub(due.Round(0)) - now.Sub(due); step.Abs() > s.jump.Load().took.Abs() {
				s.jump.Store(&stall{step, now})
			}
		}
	}()
	return s
}

func (s *stalls) String() string {
	text := fmt.Sprintf("--- the machine: this test's longest wait for a CPU took %s\n", s.longest.Load())
	if jump := s.jump.Load(); jump.took.Abs() > stallTick {
		text += fmt.Sprintf("--- the machine: its wall clock jumped by %s\n", jump)
	}
	return text
}

func (s *stall) String() string {
	return fmt.Sprintf("%s, until %s", s.took.Round(time.Millisecond), s.ended.UTC().Format("15:04:05.000 UTC"))
}
