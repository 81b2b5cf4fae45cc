package api

import (
	"time"

	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// ApartByHost keeps the members of a group on different hosts. Any other value of GroupRules.Apart is a label's key.
const ApartByHost = "host"

// MaxMoving is the maximum of any limit on concurrent moves.
const MaxMoving = 1000

// GroupRules say where the workloads of a group are placed, and how many of them move at once.
type GroupRules struct {
	Apart  string `json:"apart,omitempty"`  // ApartByHost, or the key of a label of hosts; "" is no rule
	Moving int    `json:"moving,omitempty"` // 0 is no limit
}

// Domain returns a host's failure domain under the rules. All hosts without the label share one domain.
func (r GroupRules) Domain(host string, has labels.Set) string {
	if r.Apart == ApartByHost {
		return host
	}
	return has[r.Apart]
}

// WorkloadGroup is a set of redundant workloads. It exists while it has rules or members.
type WorkloadGroup struct {
	Name string `json:"name"`
	GroupRules
	Members []Grouped `json:"members"`
	// Reasons say which members are not apart.
	Reasons []reason.Reason `json:"reasons,omitempty"`
}

// Grouped is a workload of a group.
type Grouped struct {
	Workload string `json:"workload"`
	Host     string `json:"host"`
	Moves    bool   `json:"moves,omitempty"`
}

// GroupChange changes a group. Rules that are nil stay as they are.
type GroupChange struct {
	Name     string   `json:"name"`
	Apart    *string  `json:"apart,omitempty"`
	Moving   *int     `json:"moving,omitempty"`
	Add      []string `json:"add,omitempty"` // workloads
	Remove   []string `json:"remove,omitempty"`
	Dissolve bool     `json:"dissolve,omitempty"` // remove its rules and all members
}

// Check validates the change.
func (g GroupChange) Check() error {
	if err := workload.ValidName("group", g.Name); err != nil {
		return err
	}
	switch {
	case g.Dissolve && (g.Apart != nil || g.Moving != nil || len(g.Add)+len(g.Remove) > 0):
		return errs.New(errs.Invalid, "group %s cannot be both removed and changed", g.Name)
	case g.Moving != nil && (*g.Moving < 0 || *g.Moving > MaxMoving):
		return errs.New(errs.Invalid, "group %s: moving is %d, not 1 to %d", g.Name, *g.Moving, MaxMoving)
	case g.Apart != nil && *g.Apart != "":
		return labels.CheckKey(*g.Apart)
	}
	return nil
}

// PlanLimit is the fleet-wide limit: plans start no move while this many are copying or cutting over.
type PlanLimit struct {
	Moves int `json:"moves"` // 0 is none
}

// ReturnRequest moves drained workloads back to their hosts.
type ReturnRequest struct {
	Hosts       []string              `json:"hosts"`
	Deadline    time.Duration         `json:"deadline_ns,omitempty"`
	MaxParallel int                   `json:"max_parallel,omitempty"`
	DryRun      bool                  `json:"dry_run,omitempty"`
	Options     workerapi.MoveOptions `json:"options"`
	Split       bool                  `json:"split,omitempty"` // see PlanSpec.Split
}

// PageSize is the size of the pages that a migration's progress counts, in bytes.
const PageSize = 4096

// Sent returns a lower bound on the bytes copied: the larger of the uncompressed pages and the bytes on the wire, which
// include files.
func Sent(pages, wireBytes uint64) int64 { return int64(max(pages*PageSize, wireBytes)) }

// Copied is how much the rounds of a migration sent, as Sent counts it, and how long they took.
type Copied struct {
	Bytes int64         `json:"bytes"`
	Took  time.Duration `json:"took_ns"`
}

// PlanForecast estimates the cost of a plan's moves.
type PlanForecast struct {
	Moves int           `json:"moves"`
	Bytes int64         `json:"bytes"`    // memory, and the files that the doctor has found
	Takes time.Duration `json:"takes_ns"` // until the last probation is over
	Bound string        `json:"bound"`    // describes the bottleneck
	// Assumed is the assumed link rate in bytes per second, or 0 if a move has measured one.
	Assumed int64 `json:"assumed_speed,omitempty"`
	// Pause is the longest expected blackout, that of workload PauseOf. It comes from its last move if PauseMeasured is
	// set, and from its budget otherwise.
	Pause         time.Duration `json:"pause_ns"`
	PauseOf       string        `json:"pause_of"`
	PauseMeasured bool          `json:"pause_measured"`
}

// StopCheck asks whether hosts can be switched off together, now.
type StopCheck struct {
	Hosts []string `json:"hosts"`
}

// StopReport answers a StopCheck.
type StopReport struct {
	Hosts   []string        `json:"hosts"`
	OK      bool            `json:"ok"`
	Reasons []reason.Reason `json:"reasons,omitempty"` // why not
	// Uncordoned are the hosts that may be given workloads at any moment.
	Uncordoned []string `json:"uncordoned,omitempty"`
	// Staying are the workloads that go down with the hosts and come back with them, as their fallback says.
	Staying []string `json:"staying,omitempty"`
	// Unmanaged lists the hosts that run services which drover does not manage, or that could not list their services.
	Unmanaged []Unmanaged `json:"unmanaged,omitempty"`
}
