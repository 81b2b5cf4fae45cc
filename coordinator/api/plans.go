package api

import (
	"slices"
	"time"

	"drover/internal/migration"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

// PlanSpec is what `drover apply` sends.
type PlanSpec struct {
	Name       string        `json:"name"`
	Migrations []PlanItem    `json:"migrations"` // 1..10,000; done in this order as limits allow
	Parallel   int           `json:"parallel"`   // at once in all; default 4
	PerSource  int           `json:"per_source"` // default 2
	PerTarget  int           `json:"per_target"` // default 2
	OnFailure  string        `json:"on_failure"` // "continue" (default), "stop", "move-back"
	StartAt    time.Time     `json:"start_at,omitzero"`
	Cron       string        `json:"cron,omitempty"`        // starts again at each tick; five fields, UTC
	Deadline   time.Duration `json:"deadline_ns,omitempty"` // from its start; nothing new begins after it
	// Drain is set on plans that empty a host; their items are found when the plan starts and again as long as any remain.
	Drain string `json:"drain,omitempty"`
	// DrainOptions are those of every move of a drain.
	DrainOptions workerapi.MoveOptions `json:"drain_options,omitzero"`
	// Drill is set on plans that move nothing, and drill at each tick of Cron. Their items are the last drill's results.
	Drill *DrillRequest `json:"drill,omitempty" since:"2,needed"`
	// DrainAlso are further hosts that a drain empties.
	DrainAlso []string `json:"drain_also,omitempty" since:"3,needed"`
	// ByLinks moves as many at once as keeps the links busy, in place of Parallel, PerSource and PerTarget.
	ByLinks bool `json:"by_links,omitempty" since:"3"`
}

// Drained returns the hosts that the plan empties.
func (s PlanSpec) Drained() []string {
	if s.Drain == "" {
		return nil
	}
	return append([]string{s.Drain}, s.DrainAlso...)
}

// PlanItem is one wanted move.
type PlanItem struct {
	Workload string                `json:"workload"`
	To       string                `json:"to"` // a host, or "anywhere"
	Options  workerapi.MoveOptions `json:"options"`
}

// PlanState is a plan's state.
type PlanState string

const (
	PlanScheduled  PlanState = "scheduled"
	PlanRunning    PlanState = "running"
	PlanPaused     PlanState = "paused"
	PlanCancelled  PlanState = "cancelled"
	PlanMovingBack PlanState = "moving-back"
	PlanDone       PlanState = "done"
	PlanFailed     PlanState = "failed" // ended, and something did not move
)

// Plan is a plan as the record has it.
type Plan struct {
	Spec    PlanSpec     `json:"spec"`
	State   PlanState    `json:"state"`
	By      string       `json:"by,omitempty"`
	Created time.Time    `json:"created"`
	Started time.Time    `json:"started,omitzero"`
	Ended   time.Time    `json:"ended,omitzero"`
	NextRun time.Time    `json:"next_run,omitzero"`
	Items   []PlanResult `json:"items"`
	Paused  time.Time    `json:"paused,omitzero" since:"2"` // when it was paused; zero if it is not, or if an older release did it
	// Reasons say why it begins nothing. They are not recorded.
	Reasons []reason.Reason `json:"reasons,omitempty" since:"2"`
}

// PlanResult is how one item stands.
type PlanResult struct {
	PlanItem
	From      string       `json:"from,omitempty"`
	State     string       `json:"state"` // "waiting", "moving", "moved", "failed", "skipped", "moved-back"; of a drill: DrillState
	Migration migration.ID `json:"migration,omitempty"`
	Reason    string       `json:"reason,omitempty"`
	// Reasons say why it waits or was not done. The record has them without their text, which is Reason.
	Reasons []reason.Reason `json:"reasons,omitempty" since:"2"`
}

// DrainRequest empties hosts.
type DrainRequest struct {
	Host        string                `json:"host"`
	Deadline    time.Duration         `json:"deadline_ns,omitempty"`
	MaxParallel int                   `json:"max_parallel,omitempty"`
	DryRun      bool                  `json:"dry_run,omitempty"`
	At          time.Time             `json:"at,omitzero"`
	Cron        string                `json:"cron,omitempty"`
	Options     workerapi.MoveOptions `json:"options"`
	Also        []string              `json:"also,omitempty" since:"3,needed"` // further hosts
}

// Hosts returns the hosts that are to be emptied, by name.
func (r DrainRequest) Hosts() []string {
	return slices.Compact(slices.Sorted(slices.Values(append([]string{r.Host}, r.Also...))))
}

// DrainReport is what a drain or a return will do; Plan is "" for a dry run.
type DrainReport struct {
	Host  string       `json:"host"`
	Plan  string       `json:"plan,omitempty"`
	Items []PlanResult `json:"items"` // state "waiting" with a target in To, or "skipped" with the reason it cannot move
	// Reasons say why it is not known what runs on the host.
	Reasons  []reason.Reason `json:"reasons,omitempty" since:"2"`
	Also     []string        `json:"also,omitempty" since:"3"`     // further hosts
	Forecast *PlanForecast   `json:"forecast,omitempty" since:"3"` // nil if nothing would move
}
