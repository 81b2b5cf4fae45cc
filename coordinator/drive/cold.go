package drive

import (
	"cmp"
	"slices"

	"drover/coordinator/record"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

// cold reports whether the migration is a cold move.
func (v *View) cold() bool { return v.Migration.Options.IsCold() }

// neverServed returns the proof that RECLAIM loses nothing in a cold move, or the zero Reason. Only the target's word is
// one. After a crash or a reboot, its files may have writes that clients were promised.
func (v *View) neverServed() reason.Reason {
	if t := v.Target; t.Known && !t.Absent && t.Session.NeverRan {
		return reason.New(reason.FailedOnTarget, "it has not come up on %s: %s", t.Host, t.Session.Error)
	}
	return reason.Reason{}
}

// PastCold returns the measured times of a workload's latest cold moves, newest first.
func PastCold(s *record.State, workload string) (past []workerapi.PastMove) {
	var moves []record.Migration
	for _, m := range s.Migrations {
		if m.Workload == workload && m.Options.IsCold() && m.Blackout > 0 && !m.Transitions[0].Time.Before(s.Workloads[workload].Created) {
			moves = append(moves, m)
		}
	}
	slices.SortFunc(moves, func(a, b record.Migration) int { return cmp.Compare(b.Transitions[0].Index, a.Transitions[0].Index) })
	for _, m := range moves[:min(len(moves), mostPast)] {
		past = append(past, workerapi.PastMove{Way: workerapi.WayCold, Own: m.Expected.Own, Took: max(0, m.Blackout-m.Expected.Link)})
	}
	return past
}
