package cutover

import (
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
)

// correction returns the ratio of actual to predicted host time in past moves between the same hosts, which are listed
// newest first. Only moves of the same way count. Those of similar length weigh most, because the fixed and per-page
// costs are off by different factors.
func correction(past []workerapi.PastMove, way string, own time.Duration) float64 {
	sum, weight, age := doubt, doubt, 1.0
	for _, p := range past {
		if p.Way != way || p.Own <= 0 || own <= 0 {
			continue
		}
		like := float64(min(p.Own, own)) / float64(max(p.Own, own))
		ratio := min(max(float64(p.Took)/float64(p.Own), 1.0/maxCorrection), maxCorrection)
		sum, weight, age = sum+age*like*ratio, weight+age*like, age*decay
	}
	return sum / weight
}
