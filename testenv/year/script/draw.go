package script

import (
	"cmp"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	roundSteps = 16
	// stepGap is the mean time between the starts of two steps.
	stepGap = 300 * time.Millisecond
)

// most limits the events of a kind in a round. With more, nearly every command would find no cluster.
var most = map[Kind]int{Verb: roundSteps, Procedure: 4, Fault: 4, Disaster: 2}

// variables has the values of each variable of a form, but for $H and $N.
var variables = map[string][]string{
	"$W": Workloads,
	"$S": {"job", "cache", "db", "box", "memo", "draft"}, // in no set
	"$R": {"job", "cache", "memo", "draft"},              // started by drover run
	"$A": {"db", "box", "web", "store"},                  // adopted
	"$U": {"db", "web", "store"},                         // units
	"$C": Coordinators,
	"$D": {"200ms", "1s", "3s", "7s"},
}

// Among narrows a drawing. The zero value leaves everything in.
type Among struct {
	Events   *regexp.Regexp // matches their names
	Workload string         // that all steps are about, if they can be
	Cast     string         // the only workloads that steps may name, separated by commas
	Like     *regexp.Regexp // matches "EVENT: ARGUMENTS"
	Rush     bool           // all rounds are rushes
}

func (a Among) cast() []string {
	if a.Cast == "" {
		return Workloads
	}
	return strings.Split(a.Cast, ",")
}

// admits reports whether a step may be drawn.
func (a Among) admits(s Step) bool {
	text := s.Event + ": " + strings.Join(s.Args, " ")
	absent := func(word string) bool { return slices.Contains(Workloads, word) && !slices.Contains(a.cast(), word) }
	return (a.Like == nil || a.Like.MatchString(text)) && !slices.ContainsFunc(words.FindAllString(text, -1), absent)
}

// Draw returns a script of so many steps. It prefers events that have not met, and adds its own pairs to met. A script of
// an even seed begins with the last release. It is shorter only if among leaves no event.
func Draw(seed uint64, steps int, met Pairs, among Among) (s Script) {
	d := &drawing{Rand: rand.New(rand.NewPCG(seed, 0)), met: met, among: among}
	events, draw, size := Events, d.round, roundSteps
	if among.Rush {
		events, draw, size = rush, d.rush, rushSteps
	}
	d.events = slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return among.Events != nil && !among.Events.MatchString(e.Name) })
	if seed%2 == 0 {
		s = Script{{{Event: Upgrade}}}
	}
	for len(d.events) > 0 && s.Steps() < steps {
		if round := draw(min(steps-s.Steps(), size)); round != nil {
			met.Add(round)
			s = append(s, round)
		}
	}
	return s
}

type drawing struct {
	*rand.Rand
	met    Pairs
	among  Among
	events []Event
	focus  string // the workload that most steps of the round are about, so that they get in each other's way
}

func (d *drawing) round(steps int) (r Round) {
	d.focus = cmp.Or(d.among.Workload, d.one(d.among.cast()))
	for at := time.Duration(0); len(r) < steps; {
		e, ok := d.event(r)
		if !ok {
			break
		}
		s, ok := d.step(e)
		if !ok {
			continue
		}
		s.At, at = at, at+d.upTo(2*stepGap)
		if e.Kind == Verb {
			if s.Twice = d.IntN(8) == 0; d.IntN(8) == 0 {
				s.Interrupt = 30*time.Millisecond + d.upTo(time.Second)
			}
		}
		r = append(r, s)
	}
	return r
}

// step draws an event's arguments until they are admitted. An event that has none which are is drawn no more.
func (d *drawing) step(e Event) (_ Step, ok bool) {
	for range 3000 {
		if s := (Step{Event: e.Name, Args: d.args(d.one(e.Forms))}); d.among.admits(s) {
			return s, true
		}
	}
	d.events = slices.DeleteFunc(d.events, func(other Event) bool { return other.Name == e.Name })
	return Step{}, false
}

// event draws the next event of a round, unless that has as many of each kind as it may.
func (d *drawing) event(r Round) (_ Event, ok bool) {
	count := map[Kind]int{}
	for _, s := range r {
		e, _ := Find(s.Event)
		count[e.Kind]++
	}
	return d.weighted(func(e Event) int {
		if count[e.Kind] >= most[e.Kind] {
			return 0
		}
		return e.Weight * (1 + d.met.urge(e.Name, r))
	})
}

// weighted draws an event, unless all have the weight 0.
func (d *drawing) weighted(weight func(Event) int) (_ Event, ok bool) {
	weights, sum := make([]int, len(d.events)), 0
	for i, e := range d.events {
		sum += weight(e)
		weights[i] = sum
	}
	if sum == 0 {
		return Event{}, false
	}
	i, _ := slices.BinarySearch(weights, d.IntN(sum)+1)
	return d.events[i], true
}

var (
	choice   = regexp.MustCompile(`\{[^}]*\}`)
	words    = regexp.MustCompile(`[a-z]+`)
	variable = regexp.MustCompile(`\$[A-Z]`)
)

// args fills a form in. A variable has one value throughout.
func (d *drawing) args(form string) []string {
	form = choice.ReplaceAllStringFunc(form, func(c string) string { return d.one(strings.Split(c[1:len(c)-1], "|")) })
	values := map[string]string{}
	return strings.Fields(variable.ReplaceAllStringFunc(form, func(v string) string {
		if values[v] == "" {
			values[v] = d.value(v)
		}
		return values[v]
	}))
}

func (d *drawing) value(v string) string {
	switch {
	case v == "$H":
		return d.one([]string{"@" + d.focus, "@" + d.focus, "~" + d.focus, "%" + d.focus, d.one(Workers)})
	case v == "$N":
		return strconv.Itoa(d.IntN(100))
	case slices.Contains(variables[v], d.focus) && (d.IntN(2) == 0 || d.among.Workload != "" || d.among.Rush):
		return d.focus
	}
	return d.one(variables[v])
}

func (d *drawing) one(of []string) string { return of[d.IntN(len(of))] }

func (d *drawing) upTo(limit time.Duration) time.Duration {
	return time.Duration(d.Int64N(int64(limit))).Round(10 * time.Millisecond)
}
