package record

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/retention"
)

// Bounds of the drills that are kept for comparing.
const (
	lastDrills      = 10   // of each workload
	maxDrillResults = 2000 // of all drills together
)

// monthly keeps the newest drill of a workload in each of the last 24 months in which it had one. A month is 30 days
// here.
var monthly = retention.Rule{{Count: 24, For: 30 * 24 * time.Hour}}

// DrillPut adds a new drill or updates an unfinished one.
type DrillPut struct {
	Drill api.Drill `json:"drill"`
}

func (DrillPut) kind() Type        { return TypeDrillPut }
func (p DrillPut) subject() string { return p.Drill.ID }

func (p DrillPut) apply(s *State, c meta) error {
	d := p.Drill
	switch {
	case d.ID == "":
		return errs.New(errs.Invalid, "the drill has no ID")
	case len(d.Results) > api.MaxDrilled:
		return errs.New(errs.Invalid, "a drill of %d services is too large: at most %d", len(d.Results),
			api.MaxDrilled)
	}
	d.Began, d.By = c.time, c.by
	all := slices.Clone(s.Drills)
	i := slices.IndexFunc(all, func(o api.Drill) bool { return o.ID == d.ID })
	switch {
	case i < 0:
		all = append(all, d)
	case !all[i].Ended.IsZero():
		return conflict("drill %s has ended", d.ID)
	default:
		d.Began, d.By = all[i].Began, all[i].By
		all[i] = d
	}
	s.Drills = keptDrills(all, c.time)
	return nil
}

// keptDrills returns the drills to keep: those among the latest or the monthly drills of any of their workloads. If
// they have too many results in total, it drops the oldest.
func keptDrills(all []api.Drill, now time.Time) []api.Drill {
	drilled := map[string][]time.Time{} // by workload, the newest last
	for _, d := range all {
		for _, r := range d.Results {
			drilled[r.Workload] = append(drilled[r.Workload], d.Began)
		}
	}
	wanted := map[int64]bool{}
	for _, times := range drilled {
		for _, t := range append(monthly.Keeps(times, now), times[max(0, len(times)-lastDrills):]...) {
			wanted[t.UnixNano()] = true
		}
	}
	var kept []api.Drill
	results := 0
	for _, d := range slices.Backward(all) {
		if !wanted[d.Began.UnixNano()] {
			continue
		}
		if results += len(d.Results); results > maxDrillResults {
			break
		}
		kept = append(kept, d)
	}
	slices.Reverse(kept)
	return kept
}
