package schedule

import (
	"fmt"
	"testing"
	"time"

	"drover/testenv/zonetest"
)

func TestAWindowFollowsTheClocksOfEveryZoneForTenYears(t *testing.T) {
	for _, zone := range zonetest.All(t) {
		for _, around := range zone.Days() {
			// The clocks' readings from two days before to two days after, in minutes since 1970.
			start := around.Add(-48 * time.Hour)
			readings := make([]int, 96*time.Hour/zonetest.Step)
			for i := range readings {
				at := start.Add(time.Duration(i) * zonetest.Step)
				_, offset := at.In(zone.Location).Zone()
				readings[i] = (int(at.Unix()) + offset) / 60
			}
			change := readings[len(readings)/2-1] + 15
			for _, shift := range []int{-day, -240, -90, -60, -45, -30, 0, 15, 30, 60} {
				for _, length := range []int{15, 30, 60, 210, 270, day - 30} {
					from, to := change+shift, change+shift+length
					text := fmt.Sprintf("%s %s-%s", time.Unix(int64(from)*60, 0).UTC().Weekday(), clock(from), clock(to))
					w, err := ParseWindow(text + " UTC")
					w.zone, text = zone.Location, text+" "+zone.String() // loading it each time is slow
					first, n := longestRun(readings, from, to)
					opens, closes := w.Next(start)
					wantOpens := start.Add(time.Duration(first) * zonetest.Step)
					wantCloses := wantOpens.Add(time.Duration(n) * zonetest.Step)
					switch {
					case err != nil:
						t.Fatal(err)
					case n == 0 && opens.Before(around.Add(5*24*time.Hour)):
						t.Fatalf("%s opens at %s, though the clocks skip it", text, opens)
					case n > 0 && (!opens.Equal(wantOpens) || !closes.Equal(wantCloses)):
						t.Fatalf("%s is open from %s to %s, want %s to %s", text, opens, closes, wantOpens, wantCloses)
					}
					if again, _ := w.Next(closes); again.Before(closes.Add(4 * 24 * time.Hour)) {
						t.Fatalf("%s closes at %s and opens again at %s", text, closes, again)
					}
				}
			}
		}
	}
}

func clock(minutes int) string { return fmt.Sprintf("%02d:%02d", minutes%day/60, minutes%60) }

// longestRun returns where the most consecutive readings lie between from and to, and how many they are.
func longestRun(readings []int, from, to int) (first, n int) {
	run := 0
	for i, r := range readings {
		if run++; r < from || r >= to {
			run = 0
		}
		if run > n {
			first, n = i+1-run, run
		}
	}
	return first, n
}
