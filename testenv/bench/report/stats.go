package report

import (
	"cmp"
	"slices"
)

// spread is what is said of several measurements of the same thing.
type spread struct {
	n                int
	median, min, max float64
}

// spreadOf sums up figures; of an even number the median is the mean of the middle two.
func spreadOf(figures []float64) spread {
	if len(figures) == 0 {
		return spread{}
	}
	f := slices.Sorted(slices.Values(figures))
	n := len(f)
	return spread{n: n, median: (f[(n-1)/2] + f[n/2]) / 2, min: f[0], max: f[n-1]}
}

// series are the runs of one case by one method.
type series struct {
	Case
	method string
	runs   []Run // that got through
	failed []string
}

// property reads a quantity from a run. ok is false if the run does not have it.
type property func(Run) (value float64, ok bool)

func percent(p property) property {
	return func(r Run) (float64, bool) {
		v, ok := p(r)
		return 100 * v, ok
	}
}

// values returns a property of the runs that have it.
func (s series) values(p property) (all []float64) {
	for _, r := range s.runs {
		if v, ok := p(r); ok {
			all = append(all, v)
		}
	}
	return all
}

func (s series) of(p property) spread { return spreadOf(s.values(p)) }

func blackout(r Run) (float64, bool) { return float64(r.Blackout), true }
func gap(r Run) (float64, bool)      { return float64(r.Gap), true }
func total(r Run) (float64, bool)    { return float64(r.Total), true }
func wire(r Run) (float64, bool)     { return float64(r.Wire), true }

func firstRound(r Run) (float64, bool) {
	first, ok := r.FirstRound()
	return float64(first.Took), ok && first.Took > 0
}

// grouped puts runs together that belong together, cases in order of program, link, load and size, methods as they came.
func grouped(runs []Run) []series {
	var all []series
	for _, r := range runs {
		i := slices.IndexFunc(all, func(s series) bool { return s.Case == r.Case && s.method == r.Method })
		if i < 0 {
			i = len(all)
			all = append(all, series{Case: r.Case, method: r.Method})
		}
		if r.Failed != "" {
			all[i].failed = append(all[i].failed, r.Failed)
			continue
		}
		all[i].runs = append(all[i].runs, r)
	}
	slices.SortStableFunc(all, func(a, b series) int {
		return cmp.Or(-cmp.Compare(a.Program, b.Program), cmp.Compare(a.Link, b.Link), cmp.Compare(a.Load, b.Load), cmp.Compare(a.Size, b.Size))
	})
	return all
}

// find are the series that a condition holds for.
func find(all []series, holds func(series) bool) []series {
	var found []series
	for _, s := range all {
		if len(s.runs) > 0 && holds(s) {
			found = append(found, s)
		}
	}
	return found
}
