package api

import (
	"slices"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// PlanSpec describes a plan, as sent by `drover apply`.
type PlanSpec struct {
	Name       string        `json:"name"`
	Migrations []PlanItem    `json:"migrations"` // 1..10,000; done in this order as limits allow
	Parallel   int           `json:"parallel"`   // at once in all; default 4
	PerSource  int           `json:"per_source"` // default 2
	PerTarget  int           `json:"per_target"` // default 2
	OnFailure  string        `json:"on_failure"` // "continue" (default), "stop", "move-back"
	StartAt    time.Time     `json:"start_at,omitzero"`
	Cron       string        `json:"cron,omitempty"`        // starts again at each tick; five fields and a zone, by default UTC
	Deadline   time.Duration `json:"deadline_ns,omitempty"` // from its start; nothing new begins after it
	// Drain names a host to empty. The plan computes its items at the start, and again as long as workloads remain.
	Drain string `json:"drain,omitempty"`
	// DrainOptions apply to every move of a drain.
	DrainOptions workerapi.MoveOptions `json:"drain_options,omitzero"`
	// Drill is set on plans that move nothing, and drill at each tick of Cron. Their items are the last drill's
	// results.
	Drill *DrillRequest `json:"drill,omitempty"`
	// DrainAlso are further hosts that a drain empties.
	DrainAlso []string `json:"drain_also,omitempty"`
	// ByLinks runs as many moves at once as it takes to keep the links busy. It replaces Parallel, PerSource and
	// PerTarget.
	ByLinks bool `json:"by_links,omitempty"`
	// DrainTo, if not empty, restricts a drain's targets to these hosts.
	DrainTo []string `json:"drain_to,omitempty"`
	// Split lets workloads that may need each other go to different hosts, or go while others of them cannot. Sets still
	// move whole.
	Split bool `json:"split,omitempty"`
	// DryRun has Apply return what a plan of Migrations would do now, and record nothing.
	DryRun bool `json:"dry_run,omitempty"`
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
	To       string                `json:"to" drover:"host"` // a host, or "anywhere"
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

// Plan is the recorded state of a plan.
type Plan struct {
	Spec    PlanSpec     `json:"spec"`
	State   PlanState    `json:"state"`
	By      string       `json:"by,omitempty"`
	Created time.Time    `json:"created"`
	Started time.Time    `json:"started,omitzero"`
	Ended   time.Time    `json:"ended,omitzero"`
	NextRun time.Time    `json:"next_run,omitzero"`
	Items   []PlanResult `json:"items"`
	Paused  time.Time    `json:"paused,omitzero"` // when it was paused; zero if it is not, or if an older release did it
	// Reasons explain why it starts no move. They are not recorded.
	Reasons []reason.Reason `json:"reasons,omitempty"`
	// Warnings are the doctor's warnings about the plan's moves. They are recorded with the migrations.
	Warnings []Warning `json:"warnings,omitempty"`
}

// PlanResult is the status of one item.
type PlanResult struct {
	PlanItem
	From      string       `json:"from,omitempty"`
	State     string       `json:"state"` // "waiting", "moving", "moved", "failed", "skipped", "moved-back"; of a drill: DrillState
	Migration migration.ID `json:"migration,omitempty"`
	Reason    string       `json:"reason,omitempty"`
	// Reasons explain why it waits or was not done. The record stores their text only in Reason.
	Reasons []reason.Reason `json:"reasons,omitempty"`
}

// LeaveClientsLabel with the value "yes" lets every drain take a workload whose clients use its host's address.
const LeaveClientsLabel = "drover/leave-clients"

// DrainRequest empties hosts.
type DrainRequest struct {
	Host        string                `json:"host" drover:"host"`
	Deadline    time.Duration         `json:"deadline_ns,omitempty"`
	MaxParallel int                   `json:"max_parallel,omitempty"`
	DryRun      bool                  `json:"dry_run,omitempty"`
	At          time.Time             `json:"at,omitzero"`
	Cron        string                `json:"cron,omitempty"`
	Options     workerapi.MoveOptions `json:"options"`
	Also        []string              `json:"also,omitempty"`  // further hosts
	To          []string              `json:"to,omitempty"`    // see PlanSpec.DrainTo
	Split       bool                  `json:"split,omitempty"` // see PlanSpec.Split
}

// Hosts returns the hosts that are to be emptied, by name.
func (r DrainRequest) Hosts() []string {
	return slices.Compact(slices.Sorted(slices.Values(append([]string{r.Host}, r.Also...))))
}

// DrainReport lists the moves of a drain or a return. Plan is "" for a dry run.
type DrainReport struct {
	Host  string       `json:"host"`
	Plan  string       `json:"plan,omitempty"`
	Items []PlanResult `json:"items"` // state "waiting" with a target in To, or "skipped" with the reason it cannot move
	// Reasons explain why the host's workloads are unknown, and what else would stay there.
	Reasons  []reason.Reason `json:"reasons,omitempty"`
	Also     []string        `json:"also,omitempty"`     // further hosts
	Forecast *PlanForecast   `json:"forecast,omitempty"` // nil if nothing would move
	Warnings []Warning       `json:"warnings,omitempty"` // the doctor's, in a dry run
	// Unmanaged lists the hosts that run services which drover does not manage, or that could not list their services.
	Unmanaged []Unmanaged `json:"unmanaged,omitempty"`
}
