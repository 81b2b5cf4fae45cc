package api

import "slices"

// Details is what an overview adds about one workload or set.
type Details struct {
	Members []WorkloadRow `json:"members"` // by name; none if nothing has the name
	// Problems has the members' reasons and problems, the worst first.
	Problems []Problem `json:"problems,omitempty"`
	// Warnings are the doctor's, from the moves that brought the members to their host. Nothing checks them again.
	Warnings []Warning `json:"warnings,omitempty"`
}

// Subject returns the workload or the set that a row stands for.
func (r WorkloadRow) Subject() Subject {
	if len(r.Members) > 0 {
		return Subject{KindSet, r.Set}
	}
	return Subject{KindWorkload, r.Name}
}

// Join returns one row for the moves of a set, given the rows of the other members. It has the longest pause, and the ID
// and phase of a move that has not ended, or else of the one that paused longest.
func (r MoveRow) Join(others ...MoveRow) MoveRow {
	if len(others) == 0 {
		return r
	}
	all := append([]MoveRow{r}, others...)
	for _, m := range others {
		if r.Phase.Final() && (!m.Phase.Final() || m.Downtime.Measured > r.Downtime.Measured) {
			r = m
		}
	}
	r.Sent, r.Rate, r.Members = 0, 0, nil
	for _, m := range all {
		r.Members, r.Sent, r.Rate = append(r.Members, m.Workload), r.Sent+m.Sent, r.Rate+m.Rate
		r.Round, r.TimeLeft = max(r.Round, m.Round), max(r.TimeLeft, m.TimeLeft)
		r.Downtime = NewDowntime(r.Downtime.Budget, max(r.Downtime.Predicted, m.Downtime.Predicted), max(r.Downtime.Measured, m.Downtime.Measured))
		if r.Phase.Final() && m.Ended.After(r.Ended) {
			r.Ended = m.Ended
		}
		if len(r.Reasons) == 0 {
			r.Reasons = m.Reasons
		}
	}
	slices.Sort(r.Members)
	return r
}
