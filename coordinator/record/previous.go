package record

import (
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	workerapi "drover/worker/api"
)

// forPrevious returns a change without the observations that a coordinator of protocol.Previous would drop, so that all
// coordinators apply the same. What an operator orders is not cleared here, but refused where it is admitted.
func forPrevious(change Change) Change {
	switch c := change.(type) {
	case Admit:
		return previousAdmit(c)
	case Step:
		c.NotLive, c.Faults = false, nil
		c.Answers = previousAnswers(c.Answers)
		return c
	case Note:
		c.Answers = previousAnswers(c.Answers)
		c.Crash = reason.Reason{}
		return c
	case Resolve:
		c.Answers = previousAnswers(c.Answers)
		return c
	case PlanPut:
		c.Plan.Spec.Split = false // at this level every plan splits
		return c
	case MaintenancePut:
		c.Spec.Split = false
		return c
	case MaintenanceStep:
		c.Hosts = maps.Clone(c.Hosts)
		for i, h := range c.Hosts {
			h.Command.Shutdown = false
			h.Command.HalfInstalled = false
			c.Hosts[i] = h
		}
		return c
	case WorkloadAdd:
		c.Rank = 0
		return c
	case WorkloadRecover:
		c.Unrestorable = ""
		return c
	case HostTunnel:
		c.Key = routes.Key{}
		return c
	case RecoveryKeySet:
		c.Apart = false
		return c
	}
	return change
}

func previousAdmit(a Admit) Admit {
	a.Findings = workerapi.FindingsForPrevious(a.Findings)
	a.Request, a.Repeats = nil, ""
	a.With = slices.Clone(a.With)
	for i, member := range a.With {
		a.With[i] = previousAdmit(member)
	}
	return a
}

func previousAnswers(answers []api.Answer) []api.Answer {
	answers = slices.Clone(answers)
	for i := range answers {
		answers[i].HoldBroken = time.Time{}
		answers[i].Unchanged = false
	}
	return answers
}
