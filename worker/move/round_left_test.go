package move

import (
	"testing"
	"time"

	"drover/engine/image"
	"drover/transfer"
)

func TestWhatIsLeftOfARoundCountsWhatWaitsForTheLink(t *testing.T) {
	quick := transfer.Progress{PagesOffered: 100, AckedBytes: 1000, WireBytes: 1000, Rate: 1}
	slow := transfer.Progress{PagesOffered: 1000, WaitingBytes: 2000, WireBytes: 500, Rate: 500}
	for what, c := range map[string]struct {
		round roundSoFar
		pages uint64
		took  time.Duration
	}{
		"nothing is read":             {roundSoFar{}, 1000, 0},
		"a tenth is sent":             {roundSoFar{now: quick}, 900, 9 * time.Second},
		"files are to come":           {roundSoFar{now: quick, files: 1000 * image.PageSize}, 900, 19 * time.Second},
		"a later round":               {roundSoFar{now: quick, previous: 3 * time.Second}, 900, 2 * time.Second},
		"longer than the one before":  {roundSoFar{now: quick, previous: time.Millisecond}, 900, 0},
		"more files than expected":    {roundSoFar{now: quick, stage: readingFiles}, 0, 0},
		"all is read, a quarter sent": {roundSoFar{now: slow, stage: draining}, 750, 3 * time.Second},
		"after a burst":               {roundSoFar{now: slow, stage: draining, limit: 250}, 750, 6 * time.Second},
	} {
		c.round.pages, c.round.elapsed = 1000, time.Second
		if pages, took := c.round.left(); pages != c.pages || took != c.took {
			t.Errorf("%s: %d pages and %s are left, want %d and %s", what, pages, took, c.pages, c.took)
		}
	}
}
