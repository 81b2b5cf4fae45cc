package schedule

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/adhocore/gronx"

	"drover/testenv/zonetest"
)

// ticks returns those after from and up to to.
func ticks(t *testing.T, text string, from, to time.Time) (all []time.Time) {
	t.Helper()
	s, err := ParseCron(text)
	for err == nil {
		var next time.Time
		if next, err = s.Next(from); err == nil && next.After(to) {
			return all
		}
		if !next.After(from) {
			break
		}
		all, from = append(all, next), next
	}
	t.Fatalf("%s does not get past %s: %v", text, from, err)
	return nil
}

func TestTicksFollowTheClocksOfEveryZoneForTenYears(t *testing.T) {
	const day = 24 * 60
	for _, zone := range zonetest.All(t) {
		// minute counts what the zone's clocks show, from 1970.
		minute := func(at time.Time) int {
			_, offset := at.In(zone.Location).Zone()
			return (int(at.Unix()) + offset) / 60
		}
		for _, around := range zone.Days() {
			from, to := around.Add(-5*time.Hour), around.Add(26*time.Hour)
			for _, shift := range []int{-75, -60, -30, -15, 0, 15, 30, 60} { // from the time at which the clocks change
				daily := (minute(around.Add(-time.Minute)) + 1 + shift) % day
				var want []time.Time // whenever the clocks first reach or pass that time of a day
				for at, most := from, minute(from); !at.After(to); at = at.Add(zonetest.Step) {
					if now := minute(at); now > most {
						if (now-daily)/day > (most-daily)/day {
							want = append(want, at)
						}
						most = now
					}
				}
				text := fmt.Sprintf("%d %d * * * %s", daily%60, daily/60, zone)
				if got := ticks(t, text, from, to); !slices.EqualFunc(got, want, time.Time.Equal) {
					t.Fatalf("%s ticks at %v, want %v", text, got, want)
				}
			}
			var want []time.Time
			to = around.Add(3 * time.Hour)
			for at := from.Add(zonetest.Step); !at.After(to); at = at.Add(zonetest.Step) {
				if m := minute(at) % 60; m == 15 || m == 30 {
					want = append(want, at)
				}
			}
			if got := ticks(t, "15,30 * * * * "+zone.String(), from, to); !slices.EqualFunc(got, want, time.Time.Equal) {
				t.Fatalf("twice an hour in %s ticks at %v, want %v", zone, got, want)
			}
		}
	}
}

func TestARunThatEndsInTheRepeatedHourIsNotRepeated(t *testing.T) {
	ended := time.Date(2030, 10, 27, 1, 10, 0, 0, time.UTC) // the second 02:10
	if got := ticks(t, "CRON_TZ=Europe/Berlin 30 2 * * *", ended, ended.Add(23*time.Hour)); len(got) > 0 {
		t.Errorf("it ticks again at %v", got)
	}
}

func TestSchedulesOfEarlierReleasesKeepTheirTicks(t *testing.T) {
	for _, text := range []string{
		"30 2 * * 0", "0  3 * * 7", "*/20 * * * *", "0 3 1,15 * fri", "0 0 29 2 *", "0 3 * * 7-2", "0 3 * * 5-7", "0 3 * * sun-sat",
		"0 3 * * mon-fri/2", "0 3 * * 1/2", "0 3 L * *", "0 3 * * 5L", "0 3 * * sat#2", "0 3 15W jan-jun ?",
	} {
		s, err := ParseCron(text)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		for at := zonetest.From; at.Before(zonetest.To); at = at.Add(1777*time.Hour + 1500*time.Millisecond) {
			want, _ := gronx.NextTickAfter(text, at, false)
			if got, err := s.Next(at); err != nil || !got.Equal(want) {
				t.Fatalf("%s after %s: %s, %v; want %s", text, at, got, err, want)
			}
		}
	}
}

func TestWeekdaysAreReadAsInAWindow(t *testing.T) {
	monday := time.Date(2026, 1, 5, 0, 0, 0, 0, time.UTC)
	for days, want := range map[string]string{
		"sat-sun": "SatSun", "6-0": "SatSun", "Mon-Sun": "MonTueWedThuFriSatSun", "wed,fri-mon": "MonWedFriSatSun",
		"Saturday": "Sat", "monday-wednesday": "MonTueWed", "fri-tue/2": "TueFriSun",
	} {
		got := ""
		for _, at := range ticks(t, "0 3 * * "+days, monday, monday.AddDate(0, 0, 7)) {
			got += at.Format("Mon")
		}
		if got != want {
			t.Errorf("%s is %s, want %s", days, got, want)
		}
	}
}

func TestAScheduleNamesItsZone(t *testing.T) {
	for text, want := range map[string]string{
		"0 3 * * 6": "0 3 * * 6 UTC", "TZ=Asia/Tokyo 0 3 * * sat-sun": "0 3 * * sat-sun Asia/Tokyo", "0 3 * * 6 UTC": "0 3 * * 6 UTC",
	} {
		if s, err := ParseCron(text); err != nil || s.String() != want {
			t.Errorf("%s is %s, %v", text, s, err)
		}
	}
}

func TestWhatIsNoScheduleIsRefused(t *testing.T) {
	for _, text := range []string{
		"", "@daily", "0 3 * *", "0 3 * * UTC", "0 30 2 * * 6", "0 30 2 * * mon-fri", "0 3 * * 6 Paris", "0 3 * * 6 Local", "TZ= 0 3 * * 6",
		"0 3 * * 6 ../../etc/passwd", "TZ=UTC 0 3 * * 6 UTC", "0 3 * * 8", "0 3 * * sat-sun/0", "0 3 * * sat-", "61 3 * * *",
	} {
		if _, err := ParseCron(text); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}
