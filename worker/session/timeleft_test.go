package session

import (
	"testing"
	"time"

	workerapi "drover/worker/api"
)

func TestARoundsTimeLeftFollowsItsPaceAndNotTheWire(t *testing.T) {
	for _, c := range []struct {
		looked uint64
		before []workerapi.Round
		want   time.Duration
	}{
		{0, nil, 0},
		{100, nil, 9 * time.Second},
		{100, []workerapi.Round{{Took: 3 * time.Second}}, 2 * time.Second},
		{100, []workerapi.Round{{Took: time.Millisecond}}, 0},
	} {
		p := workerapi.Progress{PagesLeft: 900, Rate: 1, Rounds: c.before}
		if got := roundTimeLeft(p, c.looked, time.Second); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
