package evidence

import (
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// HoldBroken returns when, by the record, m's source found its held tree thawed. It is zero if that has not happened.
func HoldBroken(m record.Migration) time.Time {
	for i := range m.Transitions { // by index: every view calls this for every migration
		for _, a := range m.Transitions[i].Answers {
			if !a.HoldBroken.IsZero() {
				return a.HoldBroken
			}
		}
	}
	if m.Passed == nil {
		return time.Time{}
	}
	a, _ := answer(*m.Passed, migration.Source)
	return a.HoldBroken
}

// WhyHoldBroken describes the harm of a hold that m's source found broken at a time.
func WhyHoldBroken(m record.Migration, found time.Time) reason.Reason {
	why := reason.New(reason.HoldBroken, "%s was thawed on %s while migration %s held it", m.Workload, m.Source, m.ID)
	if m.Entered(migration.Committed).IsZero() {
		why = why.WithCommand("see that it serves, and find out what has thawed its cgroup on %s", m.Source)
	} else {
		why.Text += ", so two copies may have run at once"
		why = why.WithCommand("check its data for work that is missing or was done twice, and find out what has thawed its cgroup on %s", m.Source)
	}
	why.Since = found
	return why
}
