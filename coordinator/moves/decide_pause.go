package moves

import (
	"cmp"
	"slices"
	"time"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// The record keeps a thousand finished moves, so it gets only the steps of a pause that matter.
const (
	maxPauseSteps = 6 // for each host
	minPauseStep  = 100 * time.Microsecond
	maxStepName   = 32 // bytes
)

// pause returns what the record keeps of the steps that both hosts have reported for the pause.
func (v *View) pause() api.Pause {
	return api.Pause{Source: longestSteps(v.Source.Session.Pause), Target: longestSteps(v.Target.Session.Pause)}
}

// longestSteps returns the longest of the steps, longest first.
func longestSteps(all []workerapi.PauseStep) (kept []workerapi.PauseStep) {
	for _, s := range all {
		if s.Took >= minPauseStep && len(s.Name) <= maxStepName {
			kept = append(kept, s)
		}
	}
	slices.SortStableFunc(kept, func(a, b workerapi.PauseStep) int { return cmp.Compare(b.Took, a.Took) })
	return kept[:min(len(kept), maxPauseSteps)]
}
