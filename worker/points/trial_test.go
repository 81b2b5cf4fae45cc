package points

import (
	"testing"
	"time"

	workerapi "drover/worker/api"
)

func TestWhichPointsAreTriedAndWhen(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	point := func(number uint64, kinds ...string) workerapi.Point {
		return workerapi.Point{Epoch: 1, Number: number, Started: start, Contents: workerapi.Contents{Shape: workerapi.ShapeOf(kinds)}}
	}
	passed := workerapi.Trial{State: workerapi.TrialPassed, Time: start, Took: time.Second}
	failed := workerapi.Trial{State: workerapi.TrialFailed, Time: start, Took: time.Second, Error: "no"}
	both := trials{}.after(point(1, "file", "tcp"), passed).after(point(2, "file", "unix"), passed)
	broken := both.after(point(5, "file", "odd"), failed)
	restarted := point(3, "file")
	restarted.Started = start.Add(time.Second)
	for name, c := range map[string]struct {
		trials trials
		point  workerapi.Point
		state  workerapi.TrialState
		due    time.Duration // after the last trial's start
	}{
		"the first":                    {trials{}, point(1, "file"), workerapi.TrialNone, 0},
		"kinds that have passed apart": {both, point(3, "tcp", "unix"), workerapi.TrialPassed, time.Hour + time.Second},
		"a new kind":                   {both, point(3, "file", "odd"), workerapi.TrialNone, 21 * time.Second},
		"another run":                  {both, restarted, workerapi.TrialNone, 2 * time.Second},
		"like one that has failed":     {broken, point(6, "file", "odd"), workerapi.TrialFailed, time.Minute + time.Second},
		"another after a failure":      {broken, point(6, "file"), workerapi.TrialFailed, 21 * time.Second},
		"from before a failure":        {broken, point(4, "file"), workerapi.TrialPassed, time.Hour + time.Second},
		"a failure voids older passes": {broken.after(point(6, "file"), passed), point(7, "tcp"), workerapi.TrialNone, 21 * time.Second},
		"of an unknown shape":          {trials{}.after(point(1), passed), point(2), workerapi.TrialPassed, time.Hour + time.Second},
	} {
		if got := c.trials.of(c.point).State; got != c.state {
			t.Errorf("%s: it is %s, not %s", name, got, c.state)
		}
		at := start.Add(c.due)
		if !c.trials.isDue(c.point, at) || c.due > 0 && c.trials.isDue(c.point, at.Add(-time.Millisecond)) {
			t.Errorf("%s: it does not become due after %s", name, c.due)
		}
	}
	filesOnly := workerapi.Point{Contents: workerapi.Contents{FilesOnly: "it has a terminal"}}
	if (trials{}).isDue(filesOnly, start) {
		t.Error("a point without processes is to be tried")
	}
}
