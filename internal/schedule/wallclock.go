package schedule

import (
	"sort"
	"strings"
	"time"
	_ "time/tzdata" // every coordinator that may come to lead must know the zone
)

// This file finds the instants at which the clocks of a time zone show a given time. time.Date does not: for a
// time that a change of the clocks skips or repeats, its result depends on the side of Greenwich.
//
// A reading of the clocks is passed as a time.Time in UTC. The package assumes that changes are at least four days
// apart.

// Zone returns the zone with that name in the IANA database. It refuses the names of a machine's own zone, which differs
// between machines.
func Zone(name string) (*time.Location, bool) {
	zone, err := time.LoadLocation(name)
	return zone, err == nil && name != "" && !strings.HasPrefix(strings.ToLower(name), "local")
}

// Weekday returns the day with that English name, written in full or as three letters.
func Weekday(name string) (time.Weekday, bool) {
	for d := range time.Weekday(7) {
		if strings.EqualFold(name, d.String()) || strings.EqualFold(name, d.String()[:3]) {
			return d, true
		}
	}
	return 0, false
}

// Reading returns what the zone's clocks show at t.
func Reading(t time.Time, zone *time.Location) time.Time { return t.UTC().Add(offset(t, zone)) }

// Shown returns the first and the last instant at which the zone's clocks show a reading. They differ if the clocks go
// back over it. If the clocks skip it, both are the instant of that change.
func Shown(reading time.Time, zone *time.Location) (first, last time.Time) {
	c := changeNear(reading, zone)
	early, late := reading.Add(-c.before), reading.Add(-c.after)
	switch shownBefore, shownAfter := early.Before(c.at), !late.Before(c.at); {
	case shownBefore && shownAfter:
		return early, late
	case shownBefore:
		return early, early
	case shownAfter:
		return late, late
	}
	return c.at, c.at
}

// Span returns the longest interval in which the zone's clocks stay between two readings, at most a day apart. It is
// empty if the clocks skip all of them.
func Span(from, to time.Time, zone *time.Location) (begins, ends time.Time) {
	firstFrom, lastFrom := Shown(from, zone)
	firstTo, lastTo := Shown(to, zone)
	if firstFrom.Equal(lastFrom) && firstTo.Equal(lastTo) {
		return firstFrom, lastTo
	}
	// The clocks go back, so there is one interval before the change and one after it.
	c := changeNear(from, zone)
	ends, again := Earlier(to.Add(-c.before), c.at), Later(from.Add(-c.after), c.at)
	switch lastEnd := to.Add(-c.after); {
	case ends.Equal(again):
		return firstFrom, lastEnd
	case lastEnd.Sub(again) > ends.Sub(firstFrom):
		return again, lastEnd
	}
	return firstFrom, ends
}

// change is an instant at which a zone's offset from UTC changes.
type change struct {
	at            time.Time
	before, after time.Duration
}

// changeNear returns the change within two days of a reading. If there is none, its offsets are equal.
func changeNear(reading time.Time, zone *time.Location) change {
	const reach = 48 * 60 * 60
	second := func(i int) time.Time { return time.Unix(reading.Unix()-reach+int64(i), 0).UTC() }
	c := change{at: reading, before: offset(second(0), zone), after: offset(second(2*reach), zone)}
	if c.before != c.after {
		c.at = second(sort.Search(2*reach, func(i int) bool { return offset(second(i), zone) != c.before }))
	}
	return c
}

func offset(t time.Time, zone *time.Location) time.Duration {
	_, seconds := t.In(zone).Zone()
	return time.Duration(seconds) * time.Second
}

// Earlier returns the earlier of two times.
func Earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// Later returns the later of two times.
func Later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
