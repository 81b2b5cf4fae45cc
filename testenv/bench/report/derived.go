package report

import (
	"math"
	"slices"

	"drover/testenv/bench/sample"
)

// derived returns the figures that span several cases, or relate a move to the machine. All are of the best method.
func (d Data) derived() []sample.Figure {
	all := grouped(d.Runs)
	best := find(all, func(s series) bool { return s.method == d.Best })
	// over has a sample for each run of the matching cases.
	over := func(name, unit string, matches func(series) bool, p property) sample.Figure {
		var values []float64
		for _, s := range find(best, matches) {
			values = append(values, s.values(p)...)
		}
		return sample.Of(name, unit, values...)
	}
	busy := func(s series) bool { return s.Link == TenGigabitBusy }
	quiet := func(s series) bool { return !busy(s) }
	out := []sample.Figure{
		growth("growth", all, d.Best), growth("growth, by hand", all, Baseline), firstRoundBytes(all, best), resent(best),
		over("repeated pages", "%", func(s series) bool { return s.Program == Repeated }, func(r Run) (float64, bool) {
			bytes, ok := firstWire(r)
			return 100 * bytes / float64(r.Size), ok
		}),
		over("later rounds", "%", func(s series) bool { return s.Program == "redis" && s.Load > 0 }, laterCost),
		over("first round's rate", "%", func(s series) bool { return s.Program == "redis" && s.Link == Unlimited }, func(r Run) (float64, bool) {
			first, ok := r.FirstRound()
			return 100 * float64(first.Pages) * 4096 / first.Took.Duration().Seconds() / d.Loop, ok
		}),
		over("worker's memory", "MiB", func(series) bool { return true }, func(r Run) (float64, bool) {
			return (float64(r.Memory) - 0.02*float64(r.Size)) / mib, r.Memory > 0
		}),
		over("prediction's error", "%", quiet, percent(predictionError)), over("prediction's factor", "", quiet, predictionFactor),
		over("prediction's error, busy", "%", busy, percent(predictionError)), over("prediction's factor, busy", "", busy, predictionFactor),
	}
	for _, l := range d.Links {
		large := func(s series) bool { return s.Program == "redis" && s.Size == 1<<30 && s.Link == l.Name }
		out = append(out, over("use of "+l.Name, "%", large, func(r Run) (float64, bool) {
			first, ok := r.FirstRound()
			return 100 * float64(first.Wire) * 8 / first.Took.Duration().Seconds() / l.Carried, ok
		}))
	}
	if d.Loop > 0 {
		out = append(out, sample.Of("bare loop", "MiB/s", d.Loop/mib))
	}
	return out
}

// fromMedians returns a figure that was computed from medians, and so has no samples.
func fromMedians(name, unit string, v float64) sample.Figure {
	return sample.Figure{Name: name, Unit: unit, Median: sample.Of(name, unit, v).Median}
}

// growth is what a GiB adds to the pause of an idle redis, from its smallest size to its largest.
func growth(name string, all []series, method string) sample.Figure {
	idle := find(all, func(s series) bool {
		return s.method == method && s.Program == "redis" && s.Load == 0 && s.Link == TenGigabit
	})
	if len(idle) < 2 {
		return sample.Figure{}
	}
	small, large := idle[0], idle[len(idle)-1]
	return fromMedians(name, "ms", (large.of(blackout).median-small.of(blackout).median)/float64(large.Size-small.Size)*(1<<30))
}

// firstRoundBytes compares the first round with what tar and zstd -1 make of the same idle memory. Each case is a sample.
func firstRoundBytes(all, best []series) sample.Figure {
	var shares []float64
	for _, ours := range find(best, func(s series) bool { return s.Load == 0 && slices.Contains([]string{"redis", "python"}, s.Program) }) {
		for _, theirs := range find(all, func(s series) bool { return s.Case == ours.Case && s.method == Baseline }) {
			shares = append(shares, 100*ours.of(firstWire).median/theirs.of(wire).median)
		}
	}
	return sample.Of("first round's bytes", "%", shares...)
}

// resent is how much more a move sends if its link is cut.
func resent(best []series) sample.Figure {
	for _, cut := range find(best, func(s series) bool { return s.Link == GigabitCut }) {
		whole := cut.Case
		whole.Link = Gigabit
		if same := find(best, func(s series) bool { return s.Case == whole }); len(same) > 0 {
			return fromMedians("resent", "MiB", max(0, cut.of(wire).median-same[0].of(wire).median)/mib)
		}
	}
	return sample.Figure{}
}

func firstWire(r Run) (float64, bool) {
	first, ok := r.FirstRound()
	return float64(first.Wire), ok
}

// laterCost is the bytes of a page after the first round, in per cent of those of a page in the first round.
func laterCost(r Run) (float64, bool) {
	first, ok := r.FirstRound()
	if !ok {
		return 0, false
	}
	var bytes, pages float64
	for _, round := range r.Rounds[1:] {
		bytes, pages = bytes+float64(round.Wire), pages+float64(round.Pages)
	}
	return 100 * bytes / pages / (float64(first.Wire) / float64(first.Pages)), pages > 0
}

func predictionError(r Run) (float64, bool) {
	part, ok := r.PredictionError()
	return math.Abs(part), ok
}

// predictionFactor is how many times longer or shorter than predicted the pause was.
func predictionFactor(r Run) (float64, bool) {
	part, ok := r.PredictionError()
	return max(1+part, 1/(1+part)), ok
}
