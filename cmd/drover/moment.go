package main

import (
	"slices"
	"strings"
	"time"

	"drover/configs"
	"drover/internal/errs"
	"drover/internal/schedule"
)

// dayTimes and dates are the accepted layouts of a time of day and of a date with a time, longest first. The caller
// supplies the zone for layouts without one.
var (
	dayTimes = []string{"15:04:05", "15:04", "3:04pm", "3:04 pm", "3pm", "3 pm"}
	zoned    = []string{time.RFC3339, "2006-01-02 15:04:05Z07:00", "2006-01-02 15:04:05 Z07:00", "2006-01-02 15:04:05 -0700", "2006-01-02T15:04Z07:00",
		"2006-01-02 15:04Z07:00", "2006-01-02 15:04 Z07:00", "2006-01-02 15:04 -0700"}
	unzoned = []string{"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04"}
)

// parseAt parses a start time: a time of day (its next occurrence), "tomorrow" with a time, a duration from now, or a
// date and time. The default zone is that of now.
func parseAt(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return time.Time{}, nil
	}
	if after, ok := strings.CutPrefix(text, "+"); ok {
		if d, err := configs.ParseDuration(after); err == nil && d > 0 {
			return now.Add(d), nil
		}
	}
	days, clock := 0, strings.ToLower(text)
	if later, ok := strings.CutPrefix(clock, "tomorrow"); ok {
		days, clock = 1, strings.TrimSpace(later)
	}
	for _, layout := range dayTimes {
		t, err := time.Parse(layout, clock)
		if err != nil {
			continue
		}
		for ; ; days++ {
			for _, at := range onDay(now, days, t) {
				if at.After(now) {
					return at, nil
				}
			}
		}
	}
	t, err := parseDate(text, now.Location())
	switch {
	case err != nil:
		return t, errs.New(errs.Invalid, "%q is neither 15:04, nor tomorrow 15:04, +90m or 2026-01-02 15:04", text)
	case t.Before(now):
		return t, errs.New(errs.Invalid, "%s has passed", text)
	}
	return t, nil
}

// parseSince parses a past time: a duration before now, a time of day (its last occurrence), or a date and time. ""
// gives the zero time.
func parseSince(text string, now time.Time) (time.Time, error) {
	text = strings.TrimSpace(text)
	if text == "" {
		return time.Time{}, nil
	}
	if d, err := configs.ParseDuration(text); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	for _, layout := range dayTimes {
		t, err := time.Parse(layout, strings.ToLower(text))
		if err != nil {
			continue
		}
		for days := 0; ; days-- {
			for _, at := range slices.Backward(onDay(now, days, t)) {
				if !at.After(now) {
					return at, nil
				}
			}
		}
	}
	t, err := parseDate(text, now.Location())
	if err != nil || t.After(now) {
		return t, errs.New(errs.Invalid, "%q is no time that has passed, such as 10m, 15:04 or 2026-01-02 15:04", text)
	}
	return t, nil
}

// onDay returns when the clocks of now's zone show a time of day, first and last, some days from now.
func onDay(now time.Time, days int, clock time.Time) []time.Time {
	reading := time.Date(now.Year(), now.Month(), now.Day()+days, clock.Hour(), clock.Minute(), clock.Second(), 0, time.UTC)
	first, last := schedule.Shown(reading, now.Location())
	return []time.Time{first.In(now.Location()), last.In(now.Location())}
}

// parseDate reads a date with a time of day, in that zone if it names none.
func parseDate(text string, zone *time.Location) (time.Time, error) {
	text = strings.TrimSpace(text)
	if utc, ok := strings.CutSuffix(text, " UTC"); ok {
		text = utc + "Z"
	}
	for _, layout := range zoned {
		if t, err := time.Parse(layout, text); err == nil {
			return t, nil
		}
	}
	for _, layout := range unzoned {
		if t, err := time.Parse(layout, text); err == nil {
			first, _ := schedule.Shown(t, zone)
			return first.In(zone), nil
		}
	}
	return time.Time{}, errs.New(errs.Invalid, "%q is not a date and time such as 2026-01-02T15:04:05Z", text)
}

const cronUsage = "repeat on a schedule: minute hour day month weekday [ZONE], such as '30 2 * * sat Europe/Paris' (default zone: UTC)"
