package script

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// alternatives separates the things that an advice offers.
	alternatives = regexp.MustCompile(`; |, or `)
	// command matches from "drover" to the next punctuation mark.
	command = regexp.MustCompile("drover ((?:[^,:()`]|:\\S)*)")
	// unwanted matches an offer for somebody who gives the workload, or some of its work, up.
	unwanted = regexp.MustCompile(`forgets|not wanted|a leftover|rid of|go back to|leaves it stopped|--fresh`)
	// vouching matches an offer for somebody who knows that a host is dead.
	vouching = regexp.MustCompile(`for good|--off`)
	// operand matches what is no prose, apart from names.
	operand     = regexp.MustCompile(`[-=/0-9]|^(none|anywhere|[A-Z]+)$`)
	placeholder = regexp.MustCompile(`^[A-Z]+$|=[A-Z]+$`)
)

// Advised returns the arguments of the first command in an advice that changes something and can be typed as it stands,
// or nil. The reader wants to keep every workload, and vouches for a host only if dead names it.
func Advised(advice, dead string) []string {
	for _, offer := range alternatives.Split(advice, -1) {
		if unwanted.MatchString(offer) || vouching.MatchString(offer) && (dead == "" || !strings.Contains(offer, "--off "+dead)) {
			continue
		}
		for _, m := range command.FindAllStringSubmatch(strings.Replace(offer, "--reason TEXT", "--reason no-power", 1), -1) {
			if args := typed(m[1]); args != nil && !slices.ContainsFunc(args, placeholder.MatchString) {
				return args
			}
		}
	}
	return nil
}

// typed returns the words of a command, up to the first that is prose, or nil if its verb changes nothing.
func typed(text string) []string {
	verbs := Drawn()
	i := slices.IndexFunc(verbs, func(verb string) bool { return strings.HasPrefix(text, verb+" ") })
	if i < 0 {
		return nil
	}
	args, names := strings.Fields(verbs[i]), slices.Concat(Coordinators, Workers, Workloads, []string{"pair"})
	n := len(args)
	for _, word := range strings.Fields(text)[n:] {
		if !operand.MatchString(word) && !slices.Contains(names, word) {
			break
		}
		args = append(args, word)
	}
	if len(args) == n || slices.Contains(args, "--help") {
		return nil
	}
	return args
}
