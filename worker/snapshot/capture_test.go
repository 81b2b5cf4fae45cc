package snapshot

import (
	"testing"

	"drover/engine/track"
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
