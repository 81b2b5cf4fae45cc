package suites

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
)

// record is what happened to one program.
type record struct {
	suite, name string
	failed      bool
	compared    bool // it got as far as the comparison; it did not hang or end early
	comparison

	moves, rollbacks int
	points           int // those that were seen; there may have been more
	missed           int // how often a point had to be tried again
	listed, unlisted int // refusals
	broken           int // moves that got GO and were rolled back, and failed drills
	notes            []string
}

func (r *record) note(text string) {
	if !slices.Contains(r.notes, text) {
		r.notes = append(r.notes, text)
	}
}

// summary returns a column of figures for each suite, and a line for each remark on a program.
func summary(records []record) string {
	count := func(holds bool) int { return map[bool]int{true: 1}[holds] }
	rows := []struct {
		title string
		of    func(record) int
	}{
		{"programs", func(record) int { return 1 }},
		{"  that notice, or get GO and roll back", func(r record) int { return count(!r.compared || len(r.noticed)+r.broken > 0) }},
		{"  that are refused, as listed", func(r record) int { return count(r.listed > 0) }},
		{"tests that pass undisturbed", func(r record) int { return r.tests }},
		{"  and fail when disturbed", func(r record) int { return len(r.noticed) }},
		{"tests that fail undisturbed", func(r record) int { return len(r.unsound) }},
		{"moves", func(r record) int { return r.moves }},
		{"aborted moves", func(r record) int { return r.rollbacks }},
		{"restore points, at least", func(r record) int { return r.points }},
		{"restore points put off", func(r record) int { return r.missed }},
		{"refusals that are not listed", func(r record) int { return r.unlisted }},
		{"rollbacks after GO, failed drills", func(r record) int { return r.broken }},
	}
	var b strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	suites := []string{stressSuite, pythonSuite, postgresSuite}
	fmt.Fprintf(table, "\t%s\n", strings.Join(suites, "\t"))
	for _, row := range rows {
		sums := map[string]int{}
		for _, r := range records {
			sums[r.suite] += row.of(r)
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\n", row.title, sums[suites[0]], sums[suites[1]], sums[suites[2]])
	}
	table.Flush()
	fmt.Fprintln(&b)
	for _, r := range records {
		for _, remark := range r.remarks() {
			fmt.Fprintf(&b, "%s: %.300s\n", r.name, remark)
		}
	}
	return b.String()
}

func (r record) remarks() (all []string) {
	switch {
	case !r.compared:
		all = append(all, "FAILED: it did not reach its end")
	case r.failed:
		all = append(all, fmt.Sprintf("FAILED: %d tests notice, %d refusals, %d rollbacks or failed drills", len(r.noticed), r.unlisted, r.broken))
	}
	for _, test := range r.noticed[:min(len(r.noticed), 5)] {
		all = append(all, "notices: "+test.name)
	}
	for _, test := range r.unsound {
		all = append(all, "fails undisturbed: "+test.name)
	}
	return append(all, r.notes...)
}

func TestTheSummaryCountsEachWayToFail(t *testing.T) {
	got := strings.Join(strings.Fields(summary([]record{
		{suite: stressSuite, name: "vm", compared: true, moves: 3},
		{suite: stressSuite, name: "clone", compared: true, listed: 4},
		{suite: stressSuite, name: "sigq", failed: true},
		{suite: stressSuite, name: "mq", compared: true, failed: true, broken: 2},
		{suite: pythonSuite, name: "test_os", compared: true, failed: true, unlisted: 7, comparison: comparison{noticed: []finding{{name: "a"}}}},
	})), " ")
	for _, want := range []string{"programs 4 1 0", "get GO and roll back 2 1 0", "not listed 0 7 0", "sigq: FAILED", "mq: FAILED", "test_os: notices: a"} {
		if !strings.Contains(got, want) {
			t.Errorf("the summary lacks %q: %s", want, got)
		}
	}
}
