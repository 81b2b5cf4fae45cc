package restore

import (
	"testing"
	"time"

	"drover/worker/keeper"
)

func TestOnlyTimeInWhichItWasLookedCountsAsStillness(t *testing.T) {
	const beat, unknown = 7, 0
	const every = maxPollGap / 2
	now := time.Now()
	for _, c := range []struct {
		what  string
		polls []uint64
		every time.Duration
		want  time.Duration
	}{
		{"the first poll", []uint64{beat}, every, 0},
		{"no beat", []uint64{beat, beat, beat}, every, maxPollGap},
		{"a beat now and then", []uint64{beat, beat, beat + 1, beat + 1}, every, every},
		{"a filler that says nothing of it", []uint64{unknown, unknown, unknown}, time.Hour, 0},
		{"a host that was suspended between two polls", []uint64{beat, beat}, time.Hour, maxPollGap},
	} {
		var s Stillness
		var got time.Duration
		at := now
		for _, beats := range c.polls {
			at = at.Add(c.every)
			got = s.Look(beats, at)
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.what, got, c.want)
		}
	}
}

func TestAFillerThatGetsNoCPUHasNotStalled(t *testing.T) {
	const every = maxPollGap / 2
	for _, c := range []struct {
		what     string
		runnable bool
		gets     time.Duration // CPU time between two polls
		stalls   bool
	}{
		{"starved", true, 0, false},
		{"nearly starved", true, every / 50, false},
		{"spinning", true, every, true},
		{"stopped or blocked", false, 0, true},
	} {
		var s Stillness
		var lasts time.Duration
		f, at := keeper.Filling{Beats: 7, Runnable: c.runnable, CPU: time.Minute}, time.Now()
		for range 2 * StillFor / every {
			f.CPU, at = f.CPU+c.gets, at.Add(every)
			lasts = s.LookAt(f, at)
		}
		if lasts >= StillFor != c.stalls {
			t.Errorf("%s: it has stood still for %s", c.what, lasts)
		}
	}
}
