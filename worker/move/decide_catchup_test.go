package move

import (
	"testing"
	"time"

	workerapi "drover/worker/api"
)

func TestOnlyQuickRoundsOfMemoryAreFollowedByACatchUp(t *testing.T) {
	for why, c := range map[string]struct {
		change func(last *RoundCost)
		want   bool
	}{
		"quick rounds":          {func(*RoundCost) {}, true},
		"few pages":             {func(r *RoundCost) { r.Track.Emitted = 10 }, false},
		"a slow round":          {func(r *RoundCost) { r.Took = time.Second }, false},
		"slow only by yielding": {func(r *RoundCost) { r.Took, r.Paced = r.Took+time.Second, time.Second }, true},
		"a throttle":            {func(r *RoundCost) { r.Throttle = 20 }, false},
		"files change more":     {func(r *RoundCost) { r.Files.Sent = 10 << 20 }, false},
		"a log grows by a line": {func(r *RoundCost) { r.Files.Sent = 100 }, true},
	} {
		made := rounds(100_000, 1000)
		c.change(&made[1])
		if got := catchesUp(made); got != c.want {
			t.Errorf("%s: %t", why, got)
		}
	}
	if catchesUp(rounds(1000)) {
		t.Error("one round says nothing of how fast the tree writes")
	}
}

func TestCatchUpRoundsEndWhenTheyStopShrinking(t *testing.T) {
	for _, c := range []struct {
		found []uint64
		want  bool
	}{
		{nil, true},
		{[]uint64{2000}, true},
		{[]uint64{100}, false},
		{[]uint64{2000, 1000}, true},
		{[]uint64{2000, 1900}, false},
		{[]uint64{8000, 4000, 2000}, false},
	} {
		var made []workerapi.Round
		for _, r := range rounds(c.found...) {
			made = append(made, r.Round)
		}
		if got := catchesUpAgain(made); got != c.want {
			t.Errorf("after %v: %t", c.found, got)
		}
	}
}
