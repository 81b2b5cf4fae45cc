package schedule

import (
	"strings"
	"time"

	"drover/internal/errs"
)

// This file reads weekly maintenance windows such as "Sat 02:00-06:00 Europe/Paris", and says when they are open.

// Window is a span of wall-clock time on some days of each week.
type Window struct {
	days     [7]bool // on which it opens
	from, to int     // minutes after the midnight before it opens
	zone     *time.Location
}

const day = 24 * 60

// ParseWindow reads "[DAYS] HH:MM-HH:MM ZONE". DAYS is as Sat, Sat,Sun or Mon-Fri; without it the window opens every day. An
// end before the beginning is on the next day.
func ParseWindow(text string) (Window, error) {
	w, problem := parse(strings.Fields(text))
	if problem != "" {
		return w, errs.New(errs.Invalid, "window %.100q: %s", text, problem).
			WithNext("write it as 'Sat 02:00-06:00 Europe/Paris', 'Mon-Fri 22:00-04:00 UTC' or '01:00-03:00 UTC'")
	}
	return w, nil
}

func parse(words []string) (w Window, problem string) {
	if len(words) > 0 && strings.Contains(words[0], ":") {
		words = append([]string{"Sun-Sat"}, words...)
	}
	if len(words) != 3 {
		return w, "it needs a span of time and a time zone"
	}
	for span := range strings.SplitSeq(words[0], ",") {
		first, last, several := strings.Cut(span, "-")
		if !several {
			last = first
		}
		a, isFirst := Weekday(first)
		b, isLast := Weekday(last)
		if !isFirst || !isLast {
			return w, "the days are Mon, Tue, Wed, Thu, Fri, Sat and Sun"
		}
		for i := range (b-a+7)%7 + 1 {
			w.days[(a+i)%7] = true
		}
	}
	from, to, _ := strings.Cut(words[1], "-")
	switch w.from, w.to = minutes(from), minutes(to); {
	case w.from < 0 || w.to < 0 || w.from == day:
		return w, "the time is not of the form HH:MM-HH:MM"
	case w.from == w.to:
		return w, "it closes when it opens; a whole day is 00:00-24:00"
	case w.to < w.from:
		w.to += day
	}
	var known bool
	if w.zone, known = Zone(words[2]); !known {
		return w, "there is no such time zone"
	}
	return w, ""
}

// minutes returns how long after midnight a time is, -1 if it is no time.
func minutes(text string) int {
	if text == "24:00" {
		return day
	}
	t, err := time.Parse("15:04", text)
	if err != nil {
		return -1
	}
	return t.Hour()*60 + t.Minute()
}

// Next returns the open interval that contains t, or else the next one. A window is open only while the zone's clocks
// show a time within it, and at most once for each of its days.
func (w Window) Next(t time.Time) (opens, closes time.Time) {
	year, month, today := t.In(w.zone).Date()
	for d := today - 1; ; d++ {
		reading := func(minutes int) time.Time { return time.Date(year, month, d, 0, minutes, 0, 0, time.UTC) }
		if !w.days[reading(0).Weekday()] {
			continue
		}
		// A window within the hour that summer time skips does not open on that day.
		if opens, closes = Span(reading(w.from), reading(w.to), w.zone); closes.After(t) && closes.After(opens) {
			return opens, closes
		}
	}
}
