package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"drover/testenv/bench/sample"
)

// Names of the links that the page refers to.
const (
	Unlimited      = "unlimited"
	TenGigabit     = "10 Gbit/s"
	TenGigabitBusy = "10 Gbit/s, busy machine" // two other programs for each processor compute without pause
	GigabitNear    = "1 Gbit/s"
	Gigabit        = "1 Gbit/s, 1 ms"
	GigabitCut     = "1 Gbit/s, 1 ms, cut for 5 s" // in the first round
)

// Busy is a Redis under constant requests, so that its slowdown can be measured.
const Busy = "redis, asked without pause"

// Repeated is a program with half zero pages and half identical pages.
const Repeated = "zero and repeated pages"

// Wide servers, which have one size.
const (
	JVM   = "JVM with 500 threads"
	Nginx = "nginx with 10,000 connections"
)

const mib = 1 << 20

// peerNames are the page's names for the other methods.
var peerNames = map[string]string{Baseline: "by hand", PostCopy: "post-copy", PreDumps: "pre-dump", Phaul: "phaul"}

// properties are the figures that each case has for each method.
var properties = []struct {
	name, unit string
	of         property
}{
	{"pause", "ms", blackout},
	{"wait", "ms", gap},
	{"whole move", "ms", total},
	{"first round", "ms", firstRound},
	{"lost while copied", "%", percent(Run.SlowDown)},
	{"lost while filled", "%", percent(Run.SlowDownFilling)},
}

// Figures summarises the runs. A case's figures are named "CASE: PROPERTY" for the best method, and
// "CASE: PROPERTY, METHOD" for the others.
func (d Data) Figures() []sample.Figure {
	var out []sample.Figure
	for _, s := range grouped(d.Runs) {
		name, by := strings.ReplaceAll(fmt.Sprintf("%s, %s, %s, %s: ", s.Program, s.sizeText(), s.loadText(), s.Link), "–, ", ""), ""
		if s.method != d.Best {
			by = ", " + cmp.Or(peerNames[s.method], s.method)
		}
		for _, p := range properties {
			f := sample.Of(name+p.name+by, p.unit, s.values(p.of)...)
			f.Failed = len(s.failed)
			out = append(out, f)
		}
	}
	return slices.DeleteFunc(append(out, d.derived()...), func(f sample.Figure) bool { return f.Median == nil && f.Failed == 0 })
}

func (d Data) measurement() Measurement {
	machine := fmt.Sprintf("%d × %s, Linux %s", d.Machine.Processors, d.Machine.Processor, d.Machine.Kernel)
	return Measurement{Command: d.Command, Origin: Origin{Commit: d.Machine.Drover, Machine: machine}, Figures: d.Figures()}
}

// failures are the runs that did not get through, and why.
func failures(all []series) []string {
	var out []string
	for _, s := range all {
		for _, why := range s.failed {
			line, _, _ := strings.Cut(why, "\n")
			out = append(out, fmt.Sprintf("%s, %s, %s, %s, %s: %s", s.Program, s.sizeText(), s.loadText(), s.Link, s.method, line))
		}
	}
	return out
}
