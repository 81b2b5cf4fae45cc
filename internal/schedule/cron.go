// Package schedule reads the times at which people want things done, in their time zones: cron expressions (Cron) and
// weekly maintenance windows (window.go).
package schedule

import (
	"strconv"
	"strings"
	"time"

	"github.com/adhocore/gronx"

	"drover/internal/errs"
)

// This file reads schedules such as "30 2 * * sat-sun Europe/Paris", and says when they tick.

// Cron is a cron expression in a time zone.
type Cron struct {
	Zone *time.Location

	written, fields string // as typed, and as gronx reads them; both without the zone
	hourly          bool
}

// ParseCron reads "MINUTE HOUR DAY MONTH WEEKDAY [ZONE]". The zone may also come first, as CRON_TZ=ZONE or TZ=ZONE. The
// default is UTC.
func ParseCron(text string) (Cron, error) {
	bad := func(problem string) (Cron, error) {
		return Cron{}, errs.New(errs.Invalid, "cron %.100q %s", text, problem).
			WithNext(`write it as "30 2 * * sat Europe/Paris", which is 02:30 on Saturdays; without a zone it is in UTC`)
	}
	words, name := cutZone(strings.Fields(text))
	if len(words) != 5 {
		return bad(notFive)
	}
	s := Cron{written: strings.Join(words, " "), hourly: words[1] == "*" || words[1] == "*/1" || words[1] == "0-23"}
	words[4] = weekdays(words[4])
	s.fields = strings.Join(words, " ")
	if !gronx.IsValid(s.fields) {
		return bad(notFive)
	}
	var known bool
	if s.Zone, known = Zone(name); !known {
		return bad("names no known time zone")
	}
	return s, nil
}

const notFive = "is not five fields of minute, hour, day, month and weekday"

// cutZone separates the fields from the zone's name.
func cutZone(words []string) (fields []string, zone string) {
	if len(words) != 6 {
		return words, "UTC"
	}
	if key, zone, _ := strings.Cut(words[0], "="); key == "CRON_TZ" || key == "TZ" {
		return words[1:], zone
	}
	if _, day := Weekday(words[5][:min(3, len(words[5]))]); day || strings.ContainsAny(words[5][:1], "*?0123456789") {
		return words, "" // a sixth field
	}
	return words[:5], words[5]
}

// weekdays rewrites what gronx lacks as lists of numbers: full names, and ranges that pass Sunday, such as fri-mon.
func weekdays(field string) string {
	items := strings.Split(field, ",")
	for i, item := range items {
		span, every, stepped := strings.Cut(item, "/")
		first, last, ranged := strings.Cut(span, "-")
		if !ranged {
			last = first
		}
		a, b, step := weekday(first), weekday(last), 1
		if stepped {
			step, _ = strconv.Atoi(every) // gronx refuses what is no number
		}
		if a < 0 || b < 0 || step < 1 || stepped && !ranged || (a <= b || a == 7) && len(first) <= 3 && len(last) <= 3 {
			continue
		}
		if b < a {
			b += 7
		}
		var days []string
		for d := a; d <= b; d += min(step, 8) {
			days = append(days, strconv.Itoa(d%7))
		}
		items[i] = strings.Join(days, ",")
	}
	return strings.Join(items, ",")
}

// weekday returns the number of a day, 0 to 7, or -1.
func weekday(text string) int {
	if d, ok := Weekday(text); ok {
		return int(d)
	}
	if n, err := strconv.Atoi(text); err == nil && n <= 7 {
		return n
	}
	return -1
}

// String returns the fields followed by the zone.
func (s Cron) String() string { return s.written + " " + s.Zone.String() }

// Next returns the first tick after t. A time that the clocks skip ticks when they change, and one that they repeat
// ticks the first time. A schedule for every hour ticks whenever the clocks match it, and only then.
func (s Cron) Next(t time.Time) (time.Time, error) {
	reading := Reading(t, s.Zone)
	if soon := Reading(t.Add(longestChange), s.Zone).Add(-longestChange); s.hourly && soon.Before(reading) {
		reading = soon // the clocks are about to go back
	}
	var repeated time.Time // the first tick after t in an hour's repetition
	for {
		var err error
		if reading, err = gronx.NextTickAfter(s.fields, reading, false); err != nil {
			return time.Time{}, errs.New(errs.Invalid, "cron %.100q never comes: %w", s.written, err)
		}
		switch first, last := Shown(reading, s.Zone); {
		case s.hourly && !Reading(first, s.Zone).Equal(reading): // skipped
		case first.After(t) && !repeated.IsZero() && repeated.Before(first):
			return repeated, nil
		case first.After(t):
			return first, nil
		case s.hourly && repeated.IsZero() && last.After(t):
			repeated = last
		}
	}
}

// longestChange is the most by which clocks go back.
const longestChange = 3 * time.Hour
