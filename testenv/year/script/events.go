package script

import "slices"

// The cast. web is a proxy in front of store, and the two are a set.
var (
	Coordinators = []string{"ceres", "eris", "pluto"}
	Workers      = []string{"alpha", "beta", "gamma", "delta"}
	Workloads    = []string{"job", "cache", "db", "box", "web", "store", "memo", "draft"}
)

// Event is a kind of step.
type Event struct {
	Name   string
	Kind   Kind
	Weight int // how often it is drawn, against the others
	// Forms are its arguments. {a|b} is one of those, and $X a value of the variable X; see variables.
	Forms []string
	// Also names the verbs that a procedure types besides its own.
	Also []string
}

// Kind says how an event is played.
type Kind int

const (
	Verb      Kind = iota // an operator types its name and its arguments after "drover"
	Procedure             // an operator does what it takes to use the verb of that name
	Fault                 // the world does it
	Disaster              // a procedure or a fault that takes all of the cluster's attention
)

// Events lists all that can happen.
var Events = slices.Concat(operators, world)

// Find returns the event of that name.
func Find(name string) (Event, bool) {
	i := slices.IndexFunc(Events, func(e Event) bool { return e.Name == name })
	if i < 0 {
		return Event{}, false
	}
	return Events[i], true
}

func event(kind Kind, name string, weight int, forms ...string) Event {
	return Event{Name: name, Kind: kind, Weight: weight, Forms: forms}
}

func (e Event) also(verbs ...string) Event {
	e.Also = verbs
	return e
}
