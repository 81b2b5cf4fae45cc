package plans

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// Action is one thing to do: Check, Start, Mark, SetState, Cordon, Abort or Drill; or Wait, Await or Claim, which change
// nothing.
type Action interface{ action() }

// Check has the doctor check a move, which is not begun.
type Check struct{ api.PlanItem }

// Claim says that the plan will bring workloads to a host, so that other plans leave room for them.
type Claim struct {
	Host      string
	Workloads []string
	Memory    int64 // bytes
}

// Start begins the move of an item. When it is admitted the item is recorded as Item with the migration's id.
type Start struct {
	Index int
	Was   string // the item's state so far
	To    string // the host to move it to; moving back it is Item.From
	Item  api.PlanResult
}

// Mark records an item's status. An Index just past the end appends an item, with Was "".
type Mark struct {
	Index int
	Was   string
	Item  api.PlanResult
}

// SetState changes the plan's state. nil Items are left unchanged. It is always the last action that Next returns.
type SetState struct {
	From, To api.PlanState
	NextRun  time.Time
	Items    []api.PlanResult
}

// Cordon keeps new workloads off a host that is being drained.
type Cordon struct{ Host string }

// Abort asks for the verdict Abort on a migration of a cancelled plan.
type Abort struct {
	Migration migration.ID
	Reason    string
}

// Drill starts the plan's drill unless it is already running.
type Drill struct{}

// Wait says why an item is not moved now. It changes nothing.
type Wait struct {
	Index int
	Why   reason.Reason
}

func (Wait) action()     {}
func (Check) action()    {}
func (Claim) action()    {}
func (Start) action()    {}
func (Mark) action()     {}
func (SetState) action() {}
func (Cordon) action()   {}
func (Abort) action()    {}
func (Drill) action()    {}

// The states of an item, as they stand in the record.
const (
	waiting   = "waiting"
	moving    = "moving"
	moved     = "moved"
	failed    = "failed"
	skipped   = "skipped"
	movedBack = "moved-back"
)
