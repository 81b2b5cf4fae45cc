package maintenances

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/internal/schedule"
)

// hostGuess is about what an upgrade and a reboot take.
const hostGuess = 5 * time.Minute

// drains returns the drains of a result of Forecast, in their order.
func drains(m api.Maintenance) (all []api.PlanSpec) {
	waves := map[int][]string{}
	for _, h := range m.Hosts {
		waves[h.Wave] = append(waves[h.Wave], h.Name)
	}
	for n := 1; waves[n] != nil; n++ {
		all = append(all, drainOf(m.Spec, waves[n]))
	}
	return all
}

func drainOf(spec api.MaintenanceSpec, hosts []string) api.PlanSpec {
	return plans.Drain(api.DrainRequest{Host: hosts[0], Also: hosts[1:], MaxParallel: spec.MaxParallel, Options: spec.Options, Split: spec.Split})
}

// predict forecasts a whole maintenance from the number of its waves and from dry runs of the first ones. past are the
// earlier maintenances.
func predict(spec api.MaintenanceSpec, waves int, first []plans.Wave, past []api.Maintenance, now time.Time) *api.MaintenanceForecast {
	f := &api.MaintenanceForecast{Moves: []api.MaintenanceMove{}, Waves: len(first), Ends: now}
	f.HostTakes, f.HostMeasured = hostTime(spec, past)
	var drains time.Duration
	for _, wave := range first {
		f.Moves, drains = append(f.Moves, wave.Moves...), drains+wave.Takes
	}
	open, noWindow := schedule.ParseWindow(spec.Window)
	for n := range waves {
		takes := f.HostTakes + drains/time.Duration(max(1, len(first)))
		if n < len(first) {
			takes = f.HostTakes + first[n].Takes
		}
		if noWindow == nil {
			opens, closes := open.Next(f.Ends)
			if f.Ends.Sub(opens) > closes.Sub(f.Ends) && takes > closes.Sub(f.Ends) { // too late in its second half
				opens, _ = open.Next(closes)
			}
			if opens.After(f.Ends) {
				f.Ends = opens
			}
		}
		f.Takes, f.Ends = f.Takes+takes, f.Ends.Add(takes)
	}
	return f
}

// hostTime returns the median time that hosts took in the last maintenance with the same command, or a guess.
func hostTime(spec api.MaintenanceSpec, past []api.Maintenance) (_ time.Duration, measured bool) {
	for _, m := range slices.Backward(past) {
		var took []time.Duration
		for _, h := range m.Hosts {
			if h.Took > 0 {
				took = append(took, h.Took)
			}
		}
		if m.Spec.Command == spec.Command && len(took) > 0 {
			return slices.Sorted(slices.Values(took))[len(took)/2], true
		}
	}
	return min(hostGuess, spec.Timeout), false
}
