package report

import (
	"fmt"
	"math"
	"strings"
)

// Names of the links that the goals refer to.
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

// Verdicts on a figure.
const (
	reached     = "reached"
	missed      = "missed"
	notMeasured = "not measured"
)

// goal is one figure to reach.
type goal struct{ what, want, got, verdict string }

// against decides a goal by one number and a bound.
func (g goal) against(got, most float64, words func(float64) string) goal {
	g.got, g.verdict = words(got), reached
	if got > most {
		g.verdict = missed
	}
	return g
}

// goals judges drover by the method it chooses by itself.
func goals(d Data) []goal {
	all := grouped(d.Runs)
	best := find(all, func(s series) bool { return s.method == d.Best })
	out := headline(best)
	out = append(out, besidePeers(all, best)...)
	out = append(out, shorter(all, best, 1<<30, 75), shorter(all, best, 64<<20, 15), growth(all, best))
	out = append(out, firstRoundBytes(all, best), repeatedPages(best), laterRounds(best))
	out = append(out, firstRoundRate(d.Loop, best), linkUse(GigabitNear, d.Links, best), linkUse(Gigabit, d.Links, best))
	out = append(out, slowDown(best), sourceMemory(best), cutLink(best))
	out = append(out, slowDownFilling(best), prediction(best, false), prediction(best, true))
	for i := range out {
		if out[i].verdict == "" {
			out[i].got, out[i].verdict = "–", notMeasured
		}
	}
	return out
}

// headline is the blackout that the project is about.
func headline(best []series) []goal {
	const what = "blackout, 1 GiB redis, 10,000 writes/s, 10 Gbit/s"
	typical := goal{what: what + ": median", want: "≤ 120 ms"}
	worst := goal{what: what + ": worst", want: "≤ 250 ms (of 20)"}
	c := Case{Program: "redis", Size: 1 << 30, Load: 10_000, Link: TenGigabit}
	is := func(s series) bool { return s.Case == c }
	if ours := find(best, is); len(ours) > 0 {
		b := ours[0].of(blackout)
		typical = typical.against(b.median, 120, millisText)
		worst = worst.against(b.max, 250, func(ms float64) string { return fmt.Sprintf("%s of %d", millisText(ms), b.n) })
		if b.n < 20 && worst.verdict == reached {
			worst.verdict = notMeasured
		}
	}
	return []goal{typical, worst}
}

// besidePeers compares the headline's blackout with post-copy's, and its total time with the baseline's.
func besidePeers(all, best []series) []goal {
	const what = ", 1 GiB redis, 10,000 writes/s, 10 Gbit/s: "
	pause := goal{what: "blackout" + what + "times shorter than post-copy's", want: "≥ 5"}
	whole := goal{what: "total" + what + "part of the baseline's", want: "≤ 50 %"}
	c := Case{Program: "redis", Size: 1 << 30, Load: 10_000, Link: TenGigabit}
	for _, ours := range find(best, func(s series) bool { return s.Case == c }) {
		for _, theirs := range find(all, func(s series) bool { return s.Case == c }) {
			switch theirs.method {
			case PostCopy:
				pause = pause.against(-theirs.of(blackout).median/ours.of(blackout).median, -5, func(f float64) string { return figure(-f) })
			case Baseline:
				whole = whole.against(ours.of(total).median/theirs.of(total).median, 0.5, percentText)
			}
		}
	}
	return []goal{pause, whole}
}

// byHand returns the baseline's median blackout in a case, 0 if it was not measured.
func byHand(all []series, c Case) float64 {
	for _, s := range find(all, func(s series) bool { return s.Case == c && s.method == Baseline }) {
		return s.of(blackout).median
	}
	return 0
}

// shorter compares the blackout of a redis that is written to with the baseline's.
func shorter(all, best []series, size int64, times float64) goal {
	g := goal{
		what: "blackout, " + bytesText(float64(size)) + " redis, 10,000 writes/s, 10 Gbit/s: times shorter than the baseline's",
		want: "≥ " + figure(times),
	}
	c := Case{Program: "redis", Size: size, Load: 10_000, Link: TenGigabit}
	for _, s := range find(best, func(s series) bool { return s.Case == c }) {
		if ours, theirs := s.of(blackout).median, byHand(all, c); ours > 0 && theirs > 0 {
			return g.against(-theirs/ours, -times, func(f float64) string { return figure(-f) })
		}
	}
	return g
}

// growth compares how the blackouts of an idle redis grow, from its smallest size to its largest.
func growth(all, best []series) goal {
	g := goal{what: "growth of the blackout with private memory, against the baseline's", want: "≤ 1 : 200"}
	clean := find(best, func(s series) bool { return s.Program == "redis" && s.Load == 0 && s.Link == TenGigabit })
	if len(clean) < 2 {
		return g
	}
	small, large := clean[0], clean[len(clean)-1]
	ours, theirs := large.of(blackout).median-small.of(blackout).median, byHand(all, large.Case)-byHand(all, small.Case)
	if theirs <= 0 {
		return g
	}
	return g.against(ours/theirs, 1.0/200, func(float64) string {
		return fmt.Sprintf("1 : %s; %s ms a GiB, from %s to %s", figure(theirs/max(ours, 1)),
			figure(ours/float64(large.Size-small.Size)*(1<<30)), bytesText(float64(small.Size)), bytesText(float64(large.Size)))
	})
}

// firstRoundBytes compares the first round with what tar and zstd -1 make of the same memory, at rest.
func firstRoundBytes(all, best []series) goal {
	g := goal{what: "bytes on the wire, first round of a redis or a Python heap at rest", want: "≤ those of zstd -1 of the same pages"}
	ratio := math.Inf(-1)
	for _, ours := range find(best, func(s series) bool { return s.Load == 0 && (s.Program == "redis" || s.Program == "python") }) {
		for _, theirs := range find(all, func(s series) bool { return s.Case == ours.Case && s.method == Baseline }) {
			ratio = max(ratio, ours.of(firstWire).median/theirs.of(wire).median)
		}
	}
	if math.IsInf(ratio, -1) {
		return g
	}
	return g.against(ratio, 1, func(f float64) string { return percentText(f) + " of them" })
}

func firstWire(r Run) (float64, bool) {
	first, ok := r.FirstRound()
	return float64(first.Wire), ok
}

// repeatedPages is what pages cost that are zero or all alike, the few of the interpreter that holds them included.
func repeatedPages(best []series) goal {
	g := goal{what: "bytes on the wire of zero and repeated pages", want: "≤ 1 % of their size"}
	for _, s := range find(best, func(s series) bool { return s.Program == Repeated }) {
		if first := s.of(firstWire); first.n > 0 {
			return g.against(first.median/float64(s.Size), 0.01, func(f float64) string { return percentText(f) + ", the interpreter that holds them included" })
		}
	}
	return g
}

// firstRoundRate compares the first round over a link that does not hold it up with a loop that does nothing else.
func firstRoundRate(loop float64, best []series) goal {
	g := goal{what: "rate of the first round of a redis, unlimited link", want: "≥ 42 % of a bare loop that reads, digests and compresses with s2"}
	var parts []float64
	for _, s := range find(best, func(s series) bool { return s.Program == "redis" && s.Link == Unlimited && loop > 0 }) {
		for _, r := range s.runs {
			if first, ok := r.FirstRound(); ok && first.Took > 0 {
				parts = append(parts, float64(first.Pages)*4096/(float64(first.Took)/1000)/loop)
			}
		}
	}
	s := spreadOf(parts)
	if s.n == 0 {
		return g
	}
	return g.against(-s.median, -0.42, func(float64) string {
		return fmt.Sprintf("%s of %s/s", s.text(percentText), bytesText(loop))
	})
}

// laterRounds compares what a rewritten page costs with what the whole page cost in the first round.
func laterRounds(best []series) goal {
	g := goal{what: "bytes of a page in later rounds, redis that is written to", want: "≤ 50 % of those in the first round"}
	var parts []float64
	for _, s := range find(best, func(s series) bool { return s.Program == "redis" && s.Load > 0 }) {
		for _, r := range s.runs {
			if first, ok := r.FirstRound(); ok {
				parts = append(parts, laterCost(r)/(float64(first.Wire)/float64(first.Pages)))
			}
		}
	}
	s := spreadOf(finite(parts))
	if s.n == 0 {
		return g
	}
	return g.against(s.median, 0.5, func(float64) string { return s.text(percentText) })
}

// laterCost is what a page costs, in bytes, after the first round; NaN if there was none.
func laterCost(r Run) float64 {
	var bytes, pages float64
	for _, round := range r.Rounds[1:] {
		bytes, pages = bytes+float64(round.Wire), pages+float64(round.Pages)
	}
	return bytes / pages
}

func finite(all []float64) (out []float64) {
	for _, f := range all {
		if !math.IsNaN(f) && !math.IsInf(f, 0) {
			out = append(out, f)
		}
	}
	return out
}

// linkUse is how much of a link of 1 Gbit/s the first round fills with compressed bytes.
func linkUse(link string, links []Link, best []series) goal {
	g := goal{what: "first round of a 1 GiB redis over " + link + ", in compressed bytes", want: "≥ 95 % of what the link was seen to carry"}
	var carried float64
	for _, l := range links {
		if l.Name == link {
			carried = l.Carried
		}
	}
	var parts []float64
	for _, s := range find(best, func(s series) bool {
		return s.Program == "redis" && s.Size == 1<<30 && s.Link == link && carried > 0
	}) {
		for _, r := range s.runs {
			if first, ok := r.FirstRound(); ok && first.Took > 0 {
				parts = append(parts, float64(first.Wire)*8/(float64(first.Took)/1000)/carried)
			}
		}
	}
	s := spreadOf(parts)
	if s.n == 0 {
		return g
	}
	return g.against(-s.median, -0.95, func(float64) string { return s.text(percentText) })
}

// slowDown is what the copying costs a redis that is asked without pause.
func slowDown(best []series) goal {
	g := goal{what: "slow-down of the program while it is copied", want: "≤ 10 % of its operations"}
	for _, s := range find(best, func(s series) bool { return s.Program == Busy }) {
		lost := s.of(Run.SlowDown)
		if lost.n > 0 {
			return g.against(lost.median, 0.10, func(float64) string { return lost.text(percentText) })
		}
	}
	return g
}

// slowDownFilling is what the filling costs the 1 GiB redis that is written to all over.
func slowDownFilling(best []series) goal {
	g := goal{what: "slow-down of a 1 GiB redis with 10,000 writes/s while it is filled in", want: "≤ 10 % of its operations"}
	for _, s := range find(best, func(s series) bool { return s.Size == 1<<30 && s.Load == 10_000 && s.Link == TenGigabit }) {
		if lost := s.of(Run.SlowDownFilling); lost.n > 0 {
			return g.against(lost.median, 0.10, func(float64) string { return lost.text(percentText) })
		}
	}
	return g
}

// sourceMemory is the worker's, where it is worst.
func sourceMemory(best []series) goal {
	g := goal{what: "memory of the source's worker, above the tree's", want: "≤ 2 % of the tree + 128 MiB"}
	var worst Run
	over := math.Inf(-1)
	for _, s := range best {
		for _, r := range s.runs {
			if by := float64(r.Memory) - memoryBound(r); r.Memory > 0 && by > over {
				over, worst = by, r
			}
		}
	}
	if math.IsInf(over, -1) {
		return g
	}
	return g.against(over, 0, func(float64) string {
		return fmt.Sprintf("%s, for a tree of %s", bytesText(float64(worst.Memory)), bytesText(float64(worst.Size)))
	})
}

func memoryBound(r Run) float64 { return 0.02*float64(r.Size) + 128<<20 }

// cutLink compares a move whose link was cut with the same move over a whole one.
func cutLink(best []series) goal {
	g := goal{what: "link cut for 5 s in the first round", want: "finishes, and resends ≤ 64 MiB"}
	for _, cut := range find(best, func(s series) bool { return s.Link == GigabitCut }) {
		whole := cut.Case
		whole.Link = Gigabit
		for _, s := range find(best, func(s series) bool { return s.Case == whole }) {
			again := max(0, cut.of(wire).median-s.of(wire).median)
			return g.against(again, 64<<20, func(f float64) string { return "finished, " + bytesText(f) + " more than without" })
		}
	}
	return g
}

// prediction is how far the prediction was off, either way.
func prediction(best []series, busy bool) goal {
	g := goal{what: "predicted against measured blackout", want: "within 25 %, never twice or half"}
	if busy {
		g.what += ", busy machine"
	}
	var off []float64
	worst := 1.0
	for _, s := range find(best, func(s series) bool { return (s.Link == TenGigabitBusy) == busy }) {
		for _, r := range s.runs {
			if part, ok := r.PredictionError(); ok {
				off, worst = append(off, math.Abs(part)), max(worst, 1+part, 1/(1+part))
			}
		}
	}
	s := spreadOf(off)
	if s.n == 0 {
		return g
	}
	return g.against(max(s.median/0.25, worst/2), 1, func(float64) string {
		return fmt.Sprintf("off by %s, at worst %.1f times", percentText(s.median), worst)
	})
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
