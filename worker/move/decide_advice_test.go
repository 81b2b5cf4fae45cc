package move

import (
	"strings"
	"testing"
	"time"

	"drover/engine/track"
	workerapi "drover/worker/api"
)

func TestWritesAreBlamedOnlyIfWritingLessWouldHelp(t *testing.T) {
	limits := Limits{Rounds: 2, Downtime: 300 * time.Millisecond, Strict: true, Patience: time.Minute}
	for what, c := range map[string]struct {
		found  track.RoundStats
		blamed bool
	}{
		"a busy tree":              {track.RoundStats{Emitted: 40_000, Processes: 1}, true},
		"many idle processes":      {track.RoundStats{Processes: 100}, false},
		"many processes that work": {track.RoundStats{Emitted: 40_000, Processes: 100}, false},
	} {
		round := RoundCost{Since: time.Second, Round: workerapi.Round{N: 2, Track: c.found.RoundReport, Took: time.Second}}
		made := []RoundCost{round, round}
		p := predict(made, 50_000, watched)
		s, _ := RoundsState{}.Next(limits, made, p)
		why := s.Waits(limits, time.Now())
		for _, said := range []string{p.Advice(limits.Downtime), why.Command} {
			if strings.Contains(said, "writes less") != c.blamed || !strings.Contains(said, "--downtime") {
				t.Errorf("%s, predicted at %s: %q", what, p.Blackout, said)
			}
		}
	}
}
