package plan

import (
	"time"

	"drover/coordinator/api"
)

// Concern names the moves of others that a plan waits for: those that fit its one field that is set.
type Concern struct{ Source, Target, Group, Workload string }

// AnyMove is the concern of a plan that waits for whichever move ends next.
var AnyMove = Concern{}

// Await says that the plan may go on once such a move has its verdict or has ended. It changes nothing.
type Await struct{ Concerns map[Concern]bool }

func (Await) action() {}

// Concerned says whether a move, described by all fields of a Concern, is one that is waited for.
func (a Await) Concerned(move Concern) bool {
	c := a.Concerns
	return c[AnyMove] || c[Concern{Source: move.Source}] || c[Concern{Target: move.Target}] ||
		c[Concern{Group: move.Group}] || c[Concern{Workload: move.Workload}]
}

// Asleep says whether Next has nothing to do for an active plan, whatever happens to hosts and workloads.
func Asleep(p api.Plan, now time.Time) bool {
	return p.State == api.PlanScheduled && p.NextRun.After(now)
}
