package move

import (
	"cmp"
	"slices"
	"time"

	workerapi "drover/worker/api"
)

const (
	// doubt is the weight of the built-in costs, relative to the latest similar move.
	doubt = 0.25
	// decay is the weight of a move relative to the one after it: hosts are busier at some times than at others.
	decay = 0.7
	// maxCorrection bounds a single move's ratio: one that stalled for seconds does not predict the next.
	maxCorrection = 5
	// outlier bounds how far a move's ratio may be from the usual one, so that one bad move does not spoil the next
	// prediction.
	outlier = 1.5
)

// correction returns the ratio of actual to predicted host time in past moves, which are listed newest first. Only
// moves of the same way count. Those of similar length weigh most, because the fixed and per-page costs are off by
// different factors.
func correction(past []workerapi.PastMove, way string, own time.Duration) float64 {
	var all []sample
	age := 1.0
	for _, p := range past {
		if p.Way != way || p.Own <= 0 || own <= 0 {
			continue
		}
		like := float64(min(p.Own, own)) / float64(max(p.Own, own))
		ratio := min(max(float64(p.Took)/float64(p.Own), 1.0/maxCorrection), maxCorrection)
		all = append(all, sample{ratio, age * like})
		age *= decay
	}
	usual := median(all)
	sum := doubt
	weight := doubt
	for _, s := range all {
		sum += s.weight * min(max(s.ratio, usual/outlier), usual*outlier)
		weight += s.weight
	}
	return sum / weight
}

// sample is one move's ratio of actual to predicted time.
type sample struct{ ratio, weight float64 }

// median returns the weighted median of the ratios, or 1 if there are none. It sorts all.
func median(all []sample) float64 {
	slices.SortFunc(all, func(a, b sample) int { return cmp.Compare(a.ratio, b.ratio) })
	half := 0.0
	for _, s := range all {
		half += s.weight / 2
	}
	for _, s := range all {
		half -= s.weight
		if half <= 0 {
			return s.ratio
		}
	}
	return 1
}
