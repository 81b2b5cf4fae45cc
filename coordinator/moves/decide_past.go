package moves

import (
	"cmp"
	"slices"

	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

const (
	// maxPast bounds what a source is told of past moves.
	maxPast = 16
	// leastWitnesses is how many workloads must have moved between two hosts before their errors count as the hosts'.
	leastWitnesses = 3
)

// pastOf returns the live moves that correct the prediction for a workload, newest first: its own between these hosts,
// else its own anywhere, else the last of each other workload from source to target, if there are several.
func pastOf(s *record.State, workload, source, target string) []workerapi.PastMove {
	own := latest(s, func(m record.Migration) bool { return live(m) && isOf(m, s.Workloads[workload]) })
	here := slices.DeleteFunc(slices.Clone(own), func(m record.Migration) bool {
		return (m.Source != source || m.Target != target) && (m.Source != target || m.Target != source)
	})
	switch {
	case len(here) > 0:
		return timesOf(here)
	case len(own) > 0:
		return timesOf(own)
	}
	var others []record.Migration
	seen := map[string]bool{}
	for _, m := range latest(s, func(m record.Migration) bool { return live(m) && m.Source == source && m.Target == target }) {
		if !seen[m.Workload] {
			others, seen[m.Workload] = append(others, m), true
		}
	}
	if len(others) < leastWitnesses {
		return nil
	}
	return timesOf(others)
}

// pastCold returns the measured times of a workload's latest cold moves, newest first.
func pastCold(s *record.State, workload string) (past []workerapi.PastMove) {
	for _, p := range timesOf(latest(s, func(m record.Migration) bool { return m.Options.IsCold() && isOf(m, s.Workloads[workload]) })) {
		p.Way = workerapi.WayCold
		past = append(past, p)
	}
	return past
}

// live reports whether m's pause was that of a live move, with no restart of another member in it.
func live(m record.Migration) bool {
	return m.Expected.Own > 0 && !m.Options.IsCold() && !m.Options.IsLiveBesideCold()
}

// isOf reports whether m has moved w, and not an earlier workload of its name.
func isOf(m record.Migration, w record.Workload) bool {
	return m.Workload == w.Name && !m.Transitions[0].Time.Before(w.Created)
}

// latest returns the chosen moves whose pause was measured, newest first.
func latest(s *record.State, chosen func(record.Migration) bool) (moves []record.Migration) {
	for _, m := range s.Migrations {
		if m.Blackout > 0 && chosen(m) {
			moves = append(moves, m)
		}
	}
	slices.SortFunc(moves, func(a, b record.Migration) int { return cmp.Compare(b.Transitions[0].Index, a.Transitions[0].Index) })
	return moves
}

func timesOf(moves []record.Migration) []workerapi.PastMove {
	past := []workerapi.PastMove{}
	for _, m := range moves[:min(len(moves), maxPast)] {
		past = append(past, workerapi.PastMove{Way: m.Expected.Way, Own: m.Expected.Own, Took: max(0, m.Blackout-m.Expected.Link)})
	}
	return past
}
