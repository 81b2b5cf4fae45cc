package script

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// clauses separates the parts of an advice.
	clauses = regexp.MustCompile(`; |, or `)
	// sequel matches a clause that goes on from those before it. Any other is an alternative to them.
	sequel = regexp.MustCompile(`^(then\b|when it runs:|to try again:)`)
	// command matches from "drover" to the next punctuation mark, and the words that chain it to the command before.
	command = regexp.MustCompile("(&& |then:? )?drover ((?:[^,:()`&]|[:,]\\S)*)")
	// unwanted matches an offer for somebody who gives up a workload, some of its work, or a member of the cluster.
	unwanted = regexp.MustCompile(`forgets|not wanted|a leftover|rid of|go back t|leaves it stopped|--fresh|--old-data|give those up|` +
		`at the cost of|nothing left to save|do without that|remove the other one|go down with it|rm coordinator/`)
	// vouching matches an offer for somebody who knows that a host is dead.
	vouching = regexp.MustCompile(`for good|--off\b`)
	// operand matches what is no prose, apart from names.
	operand = regexp.MustCompile(`[-=/0-9]|\w[.,:]\w|^(none|anywhere|[A-Z]+)$`)
	// takesWord matches the flags whose value may look like prose.
	takesWord   = regexp.MustCompile(`^--(mode|fallback|apart|network|restart|final-state|reason)$`)
	placeholder = regexp.MustCompile(`(^|[=/:])[A-Z]+$`)
)

// AdvisedSteps returns the arguments of the first command in an advice that changes something and can be typed as it stands,
// and of those that are to follow it. The reader wants to keep every workload, and vouches for a host only if dead names it.
func AdvisedSteps(advice, dead string) (commands [][]string) {
	for _, clause := range clauses.Split(advice, -1) {
		goesOn := sequel.MatchString(clause)
		if commands != nil && !goesOn || isDeclined(clause, dead) {
			continue
		}
		for _, m := range command.FindAllStringSubmatch(strings.Replace(clause, "--reason TEXT", "--reason no-power", 1), -1) {
			args := typed(m[2])
			if args != nil && (commands == nil || (goesOn || m[1] != "") && args[0] != "rm") {
				commands = append(commands, args)
			}
		}
	}
	return commands
}

// Advised returns the first of AdvisedSteps, or nil.
func Advised(advice, dead string) []string {
	if steps := AdvisedSteps(advice, dead); steps != nil {
		return steps[0]
	}
	return nil
}

func isDeclined(offer, dead string) bool {
	return unwanted.MatchString(offer) || vouching.MatchString(offer) && (dead == "" || !strings.Contains(offer, "--off "+dead))
}

// typed returns the words of a command, up to the first that is prose. It returns nil if the command changes nothing, or
// has a placeholder.
func typed(text string) []string {
	verbs := Drawn()
	i := slices.IndexFunc(verbs, func(verb string) bool { return strings.HasPrefix(text, verb+" ") })
	if i < 0 {
		return nil
	}
	args, names := strings.Fields(verbs[i]), slices.Concat(Coordinators, Workers, Workloads, []string{"pair", "shop"})
	n := len(args)
	for _, word := range strings.Fields(text)[n:] {
		if !operand.MatchString(word) && !slices.Contains(names, word) && !takesWord.MatchString(args[len(args)-1]) {
			break
		}
		args = append(args, word)
	}
	if len(args) == n || slices.Contains(args, "--help") || slices.ContainsFunc(args, placeholder.MatchString) {
		return nil
	}
	return args
}
