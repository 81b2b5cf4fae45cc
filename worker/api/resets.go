package api

import "slices"

// AcceptResets returns the findings for a move with MoveOptions.ResetConnections: those that are Resettable become
// warnings.
func AcceptResets(all []Finding) []Finding {
	all = slices.Clone(all)
	for i, f := range all {
		if f.Resettable {
			all[i].Verdict, all[i].Grade, all[i].Mend = Go, Warning, "the move resets them; see that the programs connect again"
		}
	}
	return all
}
