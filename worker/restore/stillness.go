package restore

import (
	"time"

	"drover/worker/keeper"
)

// StillFor is how long a Filler may make no progress. The kernel delays a process that exceeds its cgroup's
// memory.high by at most 2 s per page; a disk may take longer.
const StillFor = 10 * time.Second

// maxPollGap caps the time that is counted between two calls of Look.
const maxPollGap = 100 * time.Millisecond

// Stillness measures how long a heartbeat counter has not advanced.
type Stillness struct {
	beats  uint64
	polled time.Time
	lasts  time.Duration
	cpu    time.Duration // at the last call of LookAt
}

// Look returns how long beats has been unchanged; 0 beats means unknown. Call it about every 50 ms. Longer gaps between
// calls are not counted, so a suspended host or a stopped caller is not mistaken for a stall.
func (s *Stillness) Look(beats uint64, now time.Time) time.Duration {
	if beats == 0 || beats != s.beats {
		s.lasts = 0
	} else {
		s.lasts += min(now.Sub(s.polled), maxPollGap)
	}
	s.beats = beats
	s.polled = now
	return s.lasts
}

// LookAt is Look for a filler. While it is runnable, only the CPU time that it gets counts. So a filler that starves on
// an overloaded host has not stalled, but one that is stopped, blocked or spinning has.
func (s *Stillness) LookAt(f keeper.Filling, now time.Time) time.Duration {
	if f.Runnable {
		s.polled = now.Add(-max(0, f.CPU-s.cpu))
	}
	s.cpu = f.CPU
	return s.Look(f.Beats, now)
}
