package script

import (
	"cmp"
	"time"
)

// A rush is a round in which three operators give orders at once. Each gives the next as soon as the last has ended, and
// all are busy with the same workload.

// Operators names those of a rush.
var Operators = []string{"ada", "bob", "eve"}

const (
	rushSteps = 60
	// focusSteps is after how many orders the operators turn to another workload.
	focusSteps = 12
	// rushGap is the longest time that an operator thinks before an order.
	rushGap = 400 * time.Millisecond
)

// rush has the events of a rush, with weights and forms of their own. Few of them leave a workload down, because the
// orders that followed would only be refused.
var rush = []Event{
	event(Verb, "migrate", 36, "$W --to {~$W|~~$W|anywhere} --probation {300ms|1s} {||--detach} {||||--mode cold}"),
	event(Fault, "crash-in-probation", 3, "$W ~$W"),
	event(Verb, "abort", 5, "$W {|--detach}"),
	event(Verb, "limit", 1, "$W none"),
	event(Verb, "drain", 1, "@$W --probation 300ms --detach"),
	event(Verb, "uncordon", 3, "$H"),

	event(Verb, "protect", 14, "$S --detach {--every 3s|--every 6s|--copies 2|--reset --every 5s}", "$S --every 5s",
		"web --with store --every 6s --detach"),
	event(Verb, "unprotect", 7, "$W"),
	event(Verb, "checkpoint", 7, "$W --dir DIR {|||||--final-state stopped}"),
	event(Verb, "continue", 5, "$W"),
	event(Verb, "points verify", 1, "$S"),
	event(Verb, "drill", 1, "$S"),
	event(Procedure, "restore", 1, "$S"),
	event(Procedure, "recover", 1, "$S {running|stopped}"),

	event(Verb, "restart", 4, "$W"),
	event(Verb, "stop", 1, "$W"),
	event(Verb, "start", 5, "$W"),
	event(Verb, "update", 3, "$R --env ROUND=$N", "$W --fallback {fail|stay}"),
	event(Verb, "exec", 2, "$R -- sleep {0|1}"),
	event(Verb, "cp", 1, "/etc/hostname $R:/data/note"),
}

// rush draws a round of so many orders. The operators take turns in the script, though not in time.
func (d *drawing) rush(steps int) (r Round) {
	for len(r) < steps && len(d.events) > 0 {
		if len(r)%focusSteps == 0 {
			d.focus = cmp.Or(d.among.Workload, d.one(d.among.cast()))
		}
		e, _ := d.weighted(func(e Event) int { return e.Weight })
		s, ok := d.step(e)
		if !ok {
			continue
		}
		s.Operator, s.At = Operators[len(r)%len(Operators)], d.upTo(rushGap)
		if e.Kind == Verb && d.IntN(5) == 0 {
			s.Interrupt = 30*time.Millisecond + d.upTo(time.Second)
		}
		r = append(r, s)
	}
	return r
}
