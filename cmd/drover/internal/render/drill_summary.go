package render

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
)

// DrillSummary says in plain words what drills have shown. It goes by each workload's latest result.
type DrillSummary struct {
	Verdict string // one sentence
	Passed  bool   // every workload has
	Facts   []string
	Latest  []LatestDrill // those that have not passed first
}

// LatestDrill is a workload's latest result, and how its earlier ones went.
type LatestDrill struct {
	api.DrillResult
	Drill         string
	Began         time.Time
	Passes, Tries int
}

// Summarize returns the summary of drills, in any order. Without a result it has no Verdict.
func Summarize(drills ...api.Drill) (s DrillSummary) {
	at := map[string]int{}
	for _, d := range slices.SortedStableFunc(slices.Values(drills), func(a, b api.Drill) int { return b.Began.Compare(a.Began) }) {
		for _, r := range d.Results {
			if _, met := at[r.Workload]; !met {
				at[r.Workload], s.Latest = len(s.Latest), append(s.Latest, LatestDrill{DrillResult: r, Drill: d.ID, Began: d.Began})
			}
			l := &s.Latest[at[r.Workload]]
			if r.State == api.DrillPassed {
				l.Passes++
			}
			if r.State == api.DrillPassed || r.State == api.DrillFailed {
				l.Tries++
			}
		}
	}
	if len(s.Latest) == 0 {
		return s
	}
	var failed, open, unprobed []string
	var loss, slowest time.Duration
	for _, l := range s.Latest {
		switch {
		case l.State == api.DrillFailed:
			failed = append(failed, l.Workload)
		case l.State != api.DrillPassed:
			open = append(open, l.Workload)
		case len(l.Probes) == 0:
			unprobed = append(unprobed, l.Workload)
			fallthrough
		default:
			loss, slowest = max(loss, l.Age), max(slowest, l.Answered)
		}
	}
	passed := len(s.Latest) - len(failed) - len(open)
	s.Passed = passed == len(s.Latest)
	s.Verdict = fmt.Sprintf("A recovery worked for %d of %s.", passed, Plural(len(s.Latest), "service"))
	s.name("It did not work for %s.", failed)
	s.name("The test was left out or not finished for %s.", open)
	if passed > 0 {
		s.Facts = append(s.Facts, fmt.Sprintf("Where it worked, at most %s of work would have been lost, and the slowest was back after %s.",
			Span(loss), Span(slowest)))
	}
	s.name("No probe checked the answers of %s, so only the start is shown; --tcp, --http and --command add one.", unprobed)
	rank := map[api.DrillState]int{api.DrillFailed: -1, api.DrillPassed: 1}
	slices.SortStableFunc(s.Latest, func(a, b LatestDrill) int { return cmp.Compare(rank[a.State], rank[b.State]) })
	return s
}

// name adds a fact about workloads, if there are any.
func (s *DrillSummary) name(format string, names []string) {
	const most = 5
	if len(names) > most {
		names = append(names[:most:most], fmt.Sprintf("%d more", len(names)-most))
	}
	if len(names) > 0 {
		s.Facts = append(s.Facts, fmt.Sprintf(format, strings.Join(names, ", ")))
	}
}

// Asker names who has asked for a drill without the record's notation: "operator:root:admin" is "root (admin)".
func Asker(by string) string {
	if parts := strings.Split(by, ":"); len(parts) == 3 && parts[0] == "operator" {
		return parts[1] + " (" + parts[2] + ")"
	}
	return by
}
