package main

import (
	"testing"
	"time"
)

func TestATypedTimeFollowsTheClocksWhenTheyChange(t *testing.T) {
	const form = "2006-01-02 15:04"
	for _, c := range []struct {
		parse                 func(string, time.Time) (time.Time, error)
		zone, now, text, want string // now and want are in UTC
	}{
		{parseAt, "America/New_York", "2027-03-14 05:00", "02:30", "2027-03-14 07:00"}, // skipped
		{parseAt, "America/New_York", "2027-03-14 08:00", "02:30", "2027-03-15 06:30"},
		{parseAt, "America/Santiago", "2027-01-01 00:00", "2027-09-05 00:30", "2027-09-05 04:00"},
		{parseAt, "Europe/Berlin", "2030-10-26 12:00", "tomorrow 02:30", "2030-10-27 00:30"}, // repeated
		{parseAt, "Europe/Berlin", "2030-10-27 01:10", "02:30", "2030-10-27 01:30"},
		{parseSince, "Europe/Berlin", "2030-10-27 00:40", "02:30", "2030-10-27 00:30"},
		{parseSince, "America/New_York", "2027-11-07 06:40", "01:30", "2027-11-07 06:30"},
	} {
		zone, _ := time.LoadLocation(c.zone)
		now, _ := time.Parse(form, c.now)
		if got, err := c.parse(c.text, now.In(zone)); err != nil || got.UTC().Format(form) != c.want {
			t.Errorf("%s in %s at %s is %s, %v; want %s", c.text, c.zone, c.now, got.UTC(), err, c.want)
		}
	}
}

func TestTimesToBeginAt(t *testing.T) {
	now := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"":                       {},
		"13:30":                  time.Date(2026, 5, 4, 13, 30, 0, 0, time.UTC),
		"11:59":                  time.Date(2026, 5, 5, 11, 59, 0, 0, time.UTC),
		"12:00":                  time.Date(2026, 5, 5, 12, 0, 0, 0, time.UTC),
		"+90m":                   time.Date(2026, 5, 4, 13, 30, 0, 0, time.UTC),
		"2026-06-01T00:00:00Z":   time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC),
		"3am":                    time.Date(2026, 5, 5, 3, 0, 0, 0, time.UTC),
		"3:30 PM":                time.Date(2026, 5, 4, 15, 30, 0, 0, time.UTC),
		"tomorrow 13:00":         time.Date(2026, 5, 5, 13, 0, 0, 0, time.UTC),
		"+1d":                    time.Date(2026, 5, 5, 12, 0, 0, 0, time.UTC),
		"2026-06-01 03:00":       time.Date(2026, 6, 1, 3, 0, 0, 0, time.UTC),
		"2026-06-01 03:00 UTC":   time.Date(2026, 6, 1, 3, 0, 0, 0, time.UTC),
		"2026-06-01 03:00+02:00": time.Date(2026, 6, 1, 1, 0, 0, 0, time.UTC),
	} {
		if got, err := parseAt(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %s, %v", text, got, err)
		}
	}
	for _, text := range []string{"soon", "25:00", "+-5m", "+", "2020-01-01T00:00:00Z", "2020-01-01 00:00", "tomorrow", "01/02/2027 03:00", "2026-13-01 03:00"} {
		if got, err := parseAt(text, now); err == nil {
			t.Errorf("%q is read as %s", text, got)
		}
	}
}

func TestATimeWithoutAZoneIsInThatOfWhoAsks(t *testing.T) {
	zone := time.FixedZone("CET", 3600)
	at, err := parseAt("2026-06-01 00:30", time.Date(2026, 5, 4, 12, 0, 0, 0, zone))
	if want := time.Date(2026, 5, 31, 23, 30, 0, 0, time.UTC); err != nil || !at.Equal(want) {
		t.Errorf("%s, %v", at, err)
	}
	if at, err = parseDate("2026-06-01 00:30 UTC", zone); err != nil || !at.Equal(time.Date(2026, 6, 1, 0, 30, 0, 0, time.UTC)) {
		t.Errorf("%s, %v", at, err)
	}
}
