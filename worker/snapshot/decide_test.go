package snapshot

import (
	"slices"
	"testing"
	"time"

	"drover/engine/track"
	"drover/worker/capture"
)

func TestARoundThatMostlyHashesSharedMemoryIsTheLast(t *testing.T) {
	for _, c := range []struct {
		why   string
		found track.RoundStats
		last  bool
	}{
		{"a database", track.RoundStats{Scanned: 275_000, Shared: 265_000, Emitted: 20_000}, true},
		{"its first point", track.RoundStats{Scanned: 275_000, Shared: 265_000, Emitted: 275_000}, false},
		{"a large heap beside it", track.RoundStats{Scanned: 500_000, Shared: 265_000, Emitted: 20_000}, false},
		{"little shared memory", track.RoundStats{Scanned: 1100, Shared: 1000}, false},
		{"a checkpoint", track.RoundStats{}, false},
	} {
		if mostlyHashes(c.found) != c.last {
			t.Errorf("%s: want %t", c.why, c.last)
		}
	}
}

func TestRoundsGoOnWhileTheyHelp(t *testing.T) {
	const short, long = shortRound / 2, time.Second
	for _, c := range []struct {
		why     string
		took    []time.Duration
		spilled bool
		want    int
	}{
		{"short ones", []time.Duration{short, short, short}, false, minRounds},
		{"each takes less than half of the last", []time.Duration{8 * long, 3 * long, long, short, short}, false, 4},
		{"they do not shrink", []time.Duration{long, long, long}, false, minRounds},
		{"they wait for the link", slices.Repeat([]time.Duration{long}, 9), true, maxRounds},
	} {
		s := rounds{least: minRounds}
		for s.add(capture.Round{Took: c.took[s.made]}, c.spilled) {
		}
		if s.made != c.want {
			t.Errorf("%s: %d rounds, want %d", c.why, s.made, c.want)
		}
	}
}
