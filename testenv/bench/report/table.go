package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"text/template"

	"drover/testenv/bench/sample"
)

const notMeasured = "not measured"

// row is a line of a table in page.md.
type row struct {
	label        string
	figure, peer string // as MEASUREMENT/FIGURE
	rule         rule
	bound        float64
	byWorst      bool   // the target applies to the greatest sample, not to the median
	reason       string // the anchor of the section that explains a miss
}

// rule says how a row's bound makes its target.
type rule int

const (
	noTarget rule = iota
	atMost
	atLeast
	peerTimes
	peerOver
	peerPlus
)

func (u rule) set(bound float64, r row) row {
	r.rule, r.bound = u, bound
	return r
}

// rowFuncs build a row in a pipeline, such as: row "a pod" "pods/pod" | beside "pods/plain" | peerPlus 50.
var rowFuncs = template.FuncMap{
	"row":       func(label string, path ...string) row { return row{label: label, figure: strings.Join(path, "")} },
	"beside":    func(path string, r row) row { r.peer = path; return r },
	"worst":     func(r row) row { r.byWorst = true; return r },
	"why":       func(anchor string, r row) row { r.reason = anchor; return r },
	"atMost":    atMost.set,
	"atLeast":   atLeast.set,
	"peerTimes": peerTimes.set,
	"peerOver":  peerOver.set,
	"peerPlus":  peerPlus.set,
}

// table renders rows and their sources. peers has the headings of the peers' columns, between commas. Unless a row names
// its peer, such a column shows the figure "FIGURE, HEADING".
func (all measurements) table(peers string, rows ...row) string {
	headings := strings.Split(peers, ",")
	cells := [][]string{slices.Concat([]string{"case", "median", "range"}, headings, []string{"target"})}
	single := !slices.ContainsFunc(rows, func(r row) bool { return all.figure(r.figure).N != 1 })
	if single {
		cells[0][1] = "one run"
	}
	for _, r := range rows {
		f, fastest := all.figure(r.figure), math.Inf(1)
		line := []string{r.label, cmp.Or(medianText(f), notMeasured), ""}
		if !single {
			line[2] = rangeText(f)
		}
		for _, heading := range headings {
			peer := all.figure(cmp.Or(r.peer, r.figure+", "+heading))
			if line = append(line, medianText(peer)); peer.Median != nil {
				fastest = min(fastest, *peer.Median)
			}
		}
		cells = append(cells, append(line, r.target(f, fastest)))
	}
	return markdown(cells) + "\n" + all.sources(rows)
}

// target states the row's target, and marks a miss. peer is infinite if no peer was measured.
func (r row) target(f sample.Figure, peer float64) string {
	text, limit, got := "", r.bound, f.Median
	switch r.rule {
	case noTarget:
		return ""
	case atMost:
		text = "≤ " + quantity(r.bound, f.Unit)
	case atLeast:
		text = "≥ " + quantity(r.bound, f.Unit)
	case peerTimes:
		text, limit = "≤ peer × "+number(r.bound), peer*r.bound
	case peerOver:
		text, limit = "≤ peer ÷ "+number(r.bound), peer/r.bound
	case peerPlus:
		text, limit = "≤ peer + "+quantity(r.bound, f.Unit), peer+r.bound
	}
	if r.byWorst {
		text, got = "worst "+text, cmp.Or(f.Max, f.Median)
	}
	switch {
	case got == nil || math.IsInf(limit, 0):
		return text + ", " + notMeasured
	case r.rule == atLeast && *got >= limit, r.rule != atLeast && *got <= limit:
		return text
	case r.reason == "":
		return text + ", **missed**, unexplained"
	}
	return fmt.Sprintf("%s, [**missed**](#%s)", text, r.reason)
}

// markdown formats a table whose first line has the headings. It omits empty columns.
func markdown(cells [][]string) string {
	lines, divider := make([]string, len(cells)), ""
	for column := range cells[0] {
		if !slices.ContainsFunc(cells[1:], func(line []string) bool { return line[column] != "" }) {
			continue
		}
		divider += "|---"
		for i, line := range cells {
			lines[i] += strings.TrimSpace("| "+line[column]) + " "
		}
	}
	return strings.Join(slices.Insert(lines, 1, divider), "|\n") + "|\n"
}
