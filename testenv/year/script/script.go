// Package script says what happens in a year of operations, and needs no hosts: the table of events, the drawing of a
// script from a seed, its text, its shrinking, and the pairs of events that have met. Package year plays a script.
//
// Start with Events, then Draw.
package script

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
)

// Script is a run of rounds. After each, the cluster is repaired and checked.
type Script []Round

// Round is steps that start at their times. Only those of one operator wait for each other.
type Round []Step

// Step is one event. In its arguments, @NAME is the owner of a workload when the step starts, ~NAME and ~~NAME are two
// other hosts, and %NAME is a host with its restore points.
type Step struct {
	At        time.Duration // since the round began, or since its operator's last step has ended
	Operator  string        // one of Operators, or "" outside a rush
	Event     string
	Args      []string
	Interrupt time.Duration // after which its command gets ctrl-C; 0 is never
	Twice     bool          // its command is typed again when it has ended
}

// endOfRound is the line after a round's steps.
const endOfRound = "settle"

func (s Step) String() string {
	text := strings.Join(append([]string{s.At.String(), s.Event + ":"}, s.Args...), " ")
	if s.Interrupt > 0 {
		text += " [ctrl-C " + s.Interrupt.String() + "]"
	}
	if s.Twice {
		text += " [twice]"
	}
	if s.Operator != "" {
		text += " [by " + s.Operator + "]"
	}
	return text
}

// Subject returns the first workload that a step names, or "". web stands for its set.
func (s Step) Subject() string {
	for _, word := range words.FindAllString(strings.Join(s.Args, " "), -1) {
		if slices.Contains(members["set/web"], word) {
			return "web"
		}
		if slices.Contains(Workloads, word) {
			return word
		}
	}
	return ""
}

// String returns the text that Parse reads.
func (s Script) String() string {
	var b strings.Builder
	for _, round := range s {
		for _, step := range round {
			fmt.Fprintln(&b, step)
		}
		fmt.Fprintln(&b, endOfRound)
	}
	return b.String()
}

// Steps counts the steps of all rounds.
func (s Script) Steps() (n int) {
	for _, round := range s {
		n += len(round)
	}
	return n
}

var stepLine = regexp.MustCompile(`^(\S+) ([a-z /-]+):([^\[]*)(?:\[ctrl-C (\S+)\] ?)?(\[twice\] ?)?(?:\[by (\w+)\])?$`)

// Parse reads a script. It ignores indentation, empty lines and those that begin with #.
func Parse(text string) (s Script, err error) {
	var round Round
	for i, line := range strings.Split(text, "\n") {
		switch line = strings.TrimSpace(line); {
		case line == "" || line[0] == '#':
		case line == endOfRound:
			s, round = append(s, round), nil
		default:
			step, err := parseStep(line)
			if err != nil {
				return nil, errs.New(errs.Invalid, "line %d of the script: %w", i+1, err)
			}
			round = append(round, step)
		}
	}
	if round != nil {
		s = append(s, round)
	}
	return s, nil
}

func parseStep(line string) (s Step, err error) {
	m := stepLine.FindStringSubmatch(line)
	if m == nil {
		return s, fmt.Errorf("%q is not TIME EVENT: ARGUMENTS", line)
	}
	s = Step{Event: m[2], Args: strings.Fields(m[3]), Twice: m[5] != "", Operator: m[6]}
	if s.Operator != "" && !slices.Contains(Operators, s.Operator) {
		return s, fmt.Errorf("there is no operator %q", s.Operator)
	}
	if _, known := Find(s.Event); !known {
		return s, fmt.Errorf("there is no event %q", s.Event)
	}
	if s.At, err = time.ParseDuration(m[1]); err == nil && m[4] != "" {
		s.Interrupt, err = time.ParseDuration(m[4])
	}
	return s, err
}
