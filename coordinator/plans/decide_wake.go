package plans

import (
	"time"

	"drover/coordinator/api"
)

// Concern selects the moves that a plan waits for, by the one field that is set.
type Concern struct{ Source, Target, Group, Workload string }

// anyMove is the concern of a plan that waits for whichever move ends next.
var anyMove = Concern{}

// Await asks to run the plan again when a matching move gets its verdict or ends. It changes nothing.
type Await struct{ Concerns map[Concern]bool }

func (Await) action() {}

// Concerned reports whether the plan waits for a move, given with all fields set.
func (a Await) Concerned(move Concern) bool {
	c := a.Concerns
	return c[anyMove] || c[Concern{Source: move.Source}] || c[Concern{Target: move.Target}] ||
		c[Concern{Group: move.Group}] || c[Concern{Workload: move.Workload}]
}

// asleep reports whether Next has nothing to do for an active plan, whatever happens to hosts and workloads.
func asleep(p api.Plan, now time.Time) bool {
	return p.State == api.PlanScheduled && p.NextRun.After(now)
}
