package main

import (
	"testing"
	"time"

	"drover/coordinator/api"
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

func TestAPlansNextRunIsShownInTheZoneOfItsSchedule(t *testing.T) {
	p := api.Plan{Spec: api.PlanSpec{Cron: "30 2 * * * Europe/Berlin"}, NextRun: time.Date(2030, 7, 1, 0, 30, 0, 0, time.UTC)}
	if got := nextRun(p); got != "2030-07-01 02:30:00 CEST (00:30:00 UTC)" {
		t.Error(got)
	}
}
