package move

import (
	"testing"
	"time"
)

func TestRoundsGoOnWithinTheBudgetWhileTheyHelp(t *testing.T) {
	fast, gentle := Limits{Rounds: 4, Downtime: time.Minute}, Limits{Rounds: 4, Downtime: time.Minute, Gentle: true}
	closed := rounds(50_000, 20_000, 19_000)
	closed[2].Closing = true
	for _, c := range []struct {
		why    string
		limits Limits
		rounds []RoundCost
		want   Choice
		closes bool
	}{
		{"the second round reads all memory again", fast, rounds(50_000), again, false},
		{"they shrink", fast, rounds(50_000, 20_000), again, true},
		{"little is left", fast, rounds(50_000, 10), freeze, true},
		{"they do not shrink", fast, rounds(50_000, 20_000, 19_000), freeze, true},
		{"the first closing round has yet to show", fast, closed, again, true},
		{"none are left", fast, rounds(50_000, 20_000, 9_000, 4_000), freeze, true},
		{"a gentle source rests too long to gain", gentle, rounds(50_000, 20_000), freeze, false},
	} {
		s, got := RoundsState{}.Next(c.limits, c.rounds, predict(c.rounds, 50_000, watched))
		if closes := s.Closes(c.limits, c.rounds); got != c.want || closes != c.closes {
			t.Errorf("%s: choice %d, closing %t; want %d, %t", c.why, got, closes, c.want, c.closes)
		}
	}
}

func TestAPredictionCountsLastingLoadAndDistance(t *testing.T) {
	made := rounds(1000, 10)
	idle := predict(made, 1000, watched)
	made[1].Load, made[1].Trip = 2, 60*time.Millisecond
	if p := predict(made, 1000, watched); p.Own != idle.Own || p.Link != idle.Link+120*time.Millisecond {
		t.Errorf("far, and busy once: %+v; idle and near: %+v", p, idle)
	}
	made[0].Load = 2
	if p := predict(made, 1000, watched); p.Own != 3*idle.Own {
		t.Errorf("busy: %s, idle: %s", p.Own, idle.Own)
	}
}

// A database that saturates its host rewrites all its buffers during a round that yields.
func TestASourceStopsYieldingBeforeItGivesUpOnRounds(t *testing.T) {
	limits := Limits{Rounds: 16, Downtime: 300 * time.Millisecond}
	for name, found := range map[string][]uint64{
		"the second round finds nearly all": {283_000, 265_000},
		"rounds shrink, and then stall":     {2_000_000, 600_000, 590_000},
	} {
		made := rounds(found...)
		s, do := RoundsState{}.Next(limits, made, predict(made, found[0], watched))
		if do != again || !s.Closes(limits, made) {
			t.Errorf("%s: choice %d, closing %t", name, do, s.Closes(limits, made))
		}
	}
	made := rounds(2_000_000, 1_900_000, 1_900_000, 1_900_000)
	made[2].Closing, made[3].Closing = true, true
	if _, do := (RoundsState{}).Next(limits, made, predict(made, 2_000_000, watched)); do != freeze {
		t.Errorf("closing rounds do not help either, and the choice is %d", do)
	}
}
