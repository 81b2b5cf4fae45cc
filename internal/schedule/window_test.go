package schedule

import (
	"testing"
	"time"
)

func TestAWindowOpensByTheClocksOfItsZone(t *testing.T) {
	const form = "2006-01-02 15:04"
	for _, c := range [][4]string{ // window, now, opens, closes; in UTC
		{"Sat 02:00-06:00 Europe/Paris", "2026-01-01 12:00", "2026-01-03 01:00", "2026-01-03 05:00"},
		{"Sat 02:00-06:00 Europe/Paris", "2026-01-03 05:00", "2026-01-10 01:00", "2026-01-10 05:00"},
		{"saturday 02:00-06:00 Europe/Paris", "2026-07-04 03:59", "2026-07-04 00:00", "2026-07-04 04:00"},
		{"Sun 01:00-04:00 Europe/Paris", "2026-03-28 12:00", "2026-03-29 00:00", "2026-03-29 02:00"},
		{"Sun 02:00-03:00 Europe/Paris", "2026-03-28 12:00", "2026-04-05 00:00", "2026-04-05 01:00"},
		{"Mon-Fri 22:00-04:00 UTC", "2026-01-03 03:00", "2026-01-02 22:00", "2026-01-03 04:00"},
		{"Wed,Sat-Mon 00:00-24:00 UTC", "2026-01-04 03:00", "2026-01-04 00:00", "2026-01-05 00:00"},
		{"1:00-3:00 Asia/Tokyo", "2026-01-01 12:00", "2026-01-01 16:00", "2026-01-01 18:00"},
	} {
		w, err := ParseWindow(c[0])
		if err != nil {
			t.Fatal(err)
		}
		now, _ := time.Parse(form, c[1])
		if opens, closes := w.Next(now); opens.Format(form) != c[2] || closes.Format(form) != c[3] {
			t.Errorf("%v: from %s to %s", c, opens, closes)
		}
	}
}

func TestWhatIsNoWindowIsRefused(t *testing.T) {
	for _, text := range []string{
		"", "Sat", "Sat 02:00-06:00", "Sam 02:00-06:00 UTC", "Sat 02:00 UTC", "02:00-02:00 UTC", "24:00-01:00 UTC",
		"02:00-25:00 UTC", "02:00-03:00 Paris", "02:00-03:00 Local", "Sat, 02:00-03:00 UTC",
	} {
		if _, err := ParseWindow(text); err == nil {
			t.Errorf("%q was taken", text)
		}
	}
}
