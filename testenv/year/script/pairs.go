package script

import (
	"fmt"
	"strings"
)

// Pairs counts how often two different events have met: they were in one round, with no repair between them.
type Pairs map[[2]string]int

func pair(a, b string) [2]string { return [2]string{min(a, b), max(a, b)} }

// Possible is the number of pairs that can meet, which is all of them.
func Possible() int { return len(Events) * (len(Events) - 1) / 2 }

// Add counts the pairs of a round.
func (p Pairs) Add(r Round) {
	for i, a := range r {
		for _, b := range r[:i] {
			if a.Event != b.Event {
				p[pair(a.Event, b.Event)]++
			}
		}
	}
}

// Has reports whether two events have met.
func (p Pairs) Has(a, b string) bool { return p[pair(a, b)] > 0 }

// urge is how much more often an event is drawn for the new pairs that it would make in a round. It grows as they become
// rare.
func (p Pairs) urge(event string, r Round) int {
	fresh := 0
	for _, s := range r {
		if s.Event != event && !p.Has(s.Event, event) {
			fresh++
		}
	}
	return fresh * len(p) / (Possible() - len(p) + 1)
}

// String returns a table with a row and a column for each event. A cell has the count, + for ten or more, or a dot.
func (p Pairs) String() string {
	var b strings.Builder
	for i, row := range Events {
		fmt.Fprintf(&b, "%-20s ", row.Name)
		for _, column := range Events[:i] {
			b.WriteByte(".123456789+"[min(p[pair(row.Name, column.Name)], 10)])
		}
		b.WriteString("\\\n")
	}
	fmt.Fprintf(&b, "%d of %d pairs have met\n", len(p), Possible())
	return b.String()
}
