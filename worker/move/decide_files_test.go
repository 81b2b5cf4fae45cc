package move

import (
	"testing"
	"time"

	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// filing adds a round of a tree with little memory, with the given changed file bytes and scan time.
func filing(rounds []RoundCost, sent int64, scan time.Duration) []RoundCost {
	took := scan + seconds(float64(sent)/100e6)
	r := workerapi.Round{N: len(rounds) + 1, PagesSent: 10, WireBytes: uint64(sent) + 10*4096, Took: took + 10*time.Millisecond}
	r.Track.Emitted = 10
	return append(rounds, RoundCost{Round: r, Since: max(took, minRest), Files: FilesCost{Sent: sent, Took: took, Look: scan, Longest: "/data/heap", LongestTook: took * 9 / 10}})
}

func TestFilesCountInTheDecisionToFreeze(t *testing.T) {
	const pages = 1000
	limits := Limits{Rounds: 8, Downtime: 300 * time.Millisecond, Strict: true}
	first := filing(nil, 500e6, 100*time.Millisecond)
	for _, c := range []struct {
		what   string
		rounds []RoundCost
		want   Choice
		file   string
	}{
		{"after the first round all may have changed", first, again, "/data/heap"},
		{"a file that is written little", filing(first, 5e5, 20*time.Millisecond), freeze, ""},
		{"each round finds less", filing(filing(first, 90e6, 400*time.Millisecond), 40e6, 400*time.Millisecond), again, "/data/heap"},
		{"a file that takes long to scan", filing(filing(first, 1e6, 500*time.Millisecond), 1e6, 500*time.Millisecond), giveUp, "/data/heap"},
		{"a file that is written as fast as the link", filing(filing(first, 90e6, 0), 90e6, 0), giveUp, "/data/heap"},
	} {
		p := predict(c.rounds, pages, watched)
		_, got := (RoundsState{}).Next(limits, c.rounds, p)
		if file := p.Culprit(limits.Downtime); got != c.want || file != c.file {
			t.Errorf("%s: choice %d, want %d; because of %q, want %q (%+v)", c.what, got, c.want, file, c.file, p)
		}
	}
	f := forecast(limits, filing(first, 1e6, 500*time.Millisecond), pages, watched)
	if f.Ends != workerapi.EndsGivingUp || f.File != "/data/heap" {
		t.Errorf("the forecast is %+v", f)
	}
}

func TestASourceThatWaitsForAQuietMomentSaysUntilWhen(t *testing.T) {
	limits, now := Limits{Rounds: 2, Downtime: 300 * time.Millisecond, Patience: time.Minute}, time.Unix(1000, 0)
	made := rounds(50_000, 40_000)
	s, do := (RoundsState{}).Next(limits, made, predict(made, 50_000, watched))
	if why := s.Waits(limits, now); do != again || why.Code != reason.WaitsForQuiet || !why.Until.Equal(now.Add(time.Minute)) {
		t.Errorf("choice %d, it waits for %+v", do, why)
	}
	if why := (RoundsState{}).Waits(limits, now); why.Code != "" {
		t.Errorf("before the first round it waits for %+v", why)
	}
}
