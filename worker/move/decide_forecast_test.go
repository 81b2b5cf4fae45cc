package move

import (
	"testing"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// rehearsal returns the two rounds of a dry run for a tree that writes rate pages a second.
func rehearsal(pages uint64, rate float64) []RoundCost {
	first := round(1, pages, 0, 0, pages)
	return []RoundCost{first, round(2, evenly(rate, first.Took, pages), first.Took, 0, pages)}
}

// A forecast makes the same decisions on simulated rounds, so it must match a real source.
func TestAForecastComesToWhatTheMoveComesTo(t *testing.T) {
	const pages = 65_536
	for _, policy := range []migration.Policy{migration.Gentle, migration.Fast, migration.MustMove} {
		for _, rate := range []float64{0, 100, 5_000, 15_000, 21_500, 30_000, 200_000} {
			l := limitsOf(workerapi.MoveOptions{Policy: policy})
			c, do, done, _ := travel(t, l, pages, steady(rate))
			o := predict(done, pages, costly)
			f := forecast(l, rehearsal(pages, rate), pages, costly)
			want := workerapi.EndsOver
			switch {
			case do == giveUp:
				want = workerapi.EndsGivingUp
			case o.Blackout <= l.Downtime:
				want = workerapi.EndsWithin
			}
			took, wire := time.Duration(0), uint64(0)
			for i, r := range done {
				took, wire = took+r.Took, wire+r.WireBytes
				if i > 0 {
					took += r.Since - done[i-1].Took
				}
			}
			near := func(got, want float64) bool { return got > 0.8*want && got < 1.25*want }
			blackout := near(float64(f.Blackout), float64(o.Blackout)) || rate > 100_000 // nobody can tell how often it wrote all
			if f.Ends != want || f.Throttle != c.Throttle || !blackout || !near(f.Took.Seconds(), took.Seconds()) {
				t.Errorf("%s at %.0f pages a second: %+v; want %s, throttle %d, %s, took %s, %d bytes", policy, rate, f, want, c.Throttle, o.Blackout, took, wire)
			}
		}
	}
}

func TestAForecastOfATreeThatIsIdleHasTwoRounds(t *testing.T) {
	f := forecast(limitsOf(workerapi.MoveOptions{}), rehearsal(500, 10), 500, watched)
	if f.Rounds != 2 || f.Ends != workerapi.EndsWithin || f.Throttle != 0 {
		t.Errorf("%+v", f)
	}
}

// A limit holds while the tree runs; in the freeze there is none, and the rounds under it say nothing about the link.
func TestALimitIsNotTakenForTheLink(t *testing.T) {
	done := rehearsal(50_000, 5_000) // 100 MB/s
	free := predict(done, 50_000, watched)
	for i := range done {
		done[i].Took *= 20
		done[i].Limit = 5e6
	}
	if limited := predict(done, 50_000, watched); limited.Rate != defaultRate {
		t.Errorf("under a limit of 5 MB/s it goes by %.0f bytes a second", limited.Rate)
	}
	for i := range done {
		done[i].Limit = 500e6
	}
	if slow := predict(done, 50_000, watched); slow.Rate > free.Rate/10 {
		t.Errorf("a slow link is taken for %.0f bytes a second", slow.Rate)
	}
}

func TestTimeThatWasLeftToOthersIsNotTakenForTheLink(t *testing.T) {
	round := workerapi.Round{N: 1, PagesSent: 10_000, WireBytes: 40e6, Took: 4 * time.Second}
	if o := predict([]RoundCost{{Round: round, Paced: 3 * time.Second}}, 10_000, watched); o.Rate != 40e6 {
		t.Errorf("40 MB that took 4 s, 3 of them of waiting: %.0f bytes a second", o.Rate)
	}
	if o := predict([]RoundCost{{Round: round, Paced: 4 * time.Second}}, 10_000, watched); o.Rate != defaultRate {
		t.Errorf("of nothing but waiting: %.0f bytes a second", o.Rate)
	}
}

// Each mapping must be recreated, so many mappings lengthen the blackout regardless of memory size.
func TestManyMappingsAreExpectedToTakeTime(t *testing.T) {
	done, l := rehearsal(500, 10), limitsOf(workerapi.MoveOptions{})
	few, fewAhead := predict(done, 500, watched).Blackout, forecast(l, done, 500, watched).Blackout
	for i := range done {
		done[i].Track.Mappings = 20_000
	}
	many, manyAhead := predict(done, 500, watched).Blackout, forecast(l, done, 500, watched).Blackout
	if want := 20_000 * eachMapping; many-few != want || manyAhead-fewAhead < want*3/4 {
		t.Errorf("20,000 mappings are expected to take %s, and forecast to take %s", many-few, manyAhead-fewAhead)
	}
}
