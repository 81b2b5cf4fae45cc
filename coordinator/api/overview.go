package api

import (
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// Bounds of an overview's lists.
const (
	DefaultRows = 200
	AllRows     = -1
)

// OverviewQuery selects the rows of an overview. The totals and the health counts always cover the whole fleet.
type OverviewQuery struct {
	// Rows limits each list, and the problems of each check. 0 means DefaultRows. AllRows is too expensive to request
	// every second.
	Rows int `json:"rows,omitempty"`
	// Offset is the number of matching hosts, and of matching workloads, to skip.
	Offset int `json:"offset,omitempty"`
	// Match keeps the rows whose host, workload or plan name contains this string, in either case.
	Match     string `json:"match,omitempty"`
	Host      string `json:"host,omitempty"`      // keeps that host, its workloads, and moves from and to it
	Protected bool   `json:"protected,omitempty"` // keeps only the protected ones of the workloads
	Audit     bool   `json:"audit,omitempty"`     // asks for Overview.Audit
	// Ends adds to Overview.Audit the events that no user requested: ends and restarts of trees, automatic
	// recoveries, and the ends of plans and maintenances. It also asks for Overview.Silences.
	Ends bool `json:"ends,omitempty"`
	// Sets asks for one row for the members of a set on a host, and one for their moves. Such rows have Members.
	Sets bool `json:"sets,omitempty"`
	// About keeps the workloads and moves of one workload or set, and asks for Overview.Details.
	About Subject `json:"about,omitzero"`
}

// Check validates the query.
func (q OverviewQuery) Check() error {
	if q.Rows < AllRows || q.Offset < 0 {
		return errs.New(errs.Invalid, "an overview cannot have %d rows from row %d on", q.Rows, q.Offset)
	}
	return nil
}

// Overview is the fleet at one instant, in short rows.
type Overview struct {
	Time    time.Time     `json:"time"` // by the leader's clock
	Cluster ClusterStatus `json:"cluster"`
	Health  Health        `json:"health"`
	Totals  Totals        `json:"totals"`
	// Hosts and Workloads list the rows that have a reason first, and are otherwise sorted by name.
	Hosts     []HostRow     `json:"hosts"`
	Workloads []WorkloadRow `json:"workloads"`
	// Moves and Plans list the unfinished ones first, and are otherwise sorted newest first.
	Moves []MoveRow    `json:"moves"`
	Plans []PlanRow    `json:"plans"`
	Audit []AuditEntry `json:"audit,omitempty"` // what people did, newest first
	// Silences are those that have ended while the present leader led, the oldest first. It remembers the latest few hundred.
	Silences []Silence `json:"silences,omitempty"`
	// Caller is who has asked, in the form of AuditEntry.By. It is "" if that is not known.
	Caller string `json:"caller,omitempty"`
	// Matched counts all rows that match the query. The lists may hold fewer.
	Matched RowCounts `json:"matched"`
	Details *Details  `json:"details,omitempty"` // see OverviewQuery.About
}

// Silence is a time in which a host sent no heartbeat.
type Silence struct {
	Host  string    `json:"host"`
	From  time.Time `json:"from"`
	Until time.Time `json:"until"`
}

// RowCounts has a number for each list of an overview.
type RowCounts struct {
	Hosts     int `json:"hosts"`
	Workloads int `json:"workloads"`
	Moves     int `json:"moves"`
	Plans     int `json:"plans"`
}

// Totals count the whole fleet. Moves and plans that have ended count as long as the record remembers them.
type Totals struct {
	Hosts     map[string]int          `json:"hosts"` // by Host.State
	Cordoned  int                     `json:"cordoned"`
	Workloads map[workload.State]int  `json:"workloads"`
	Protected int                     `json:"protected"`
	Moves     map[migration.Phase]int `json:"moves"`
	Plans     map[PlanState]int       `json:"plans"`
	// PauseMedian and PauseWorst are the median and the longest blackout of the completed moves.
	PauseMedian time.Duration `json:"pause_median_ns"`
	PauseWorst  time.Duration `json:"pause_worst_ns"`
}

// HostRow summarises a Host.
type HostRow struct {
	Name        string          `json:"name"`
	State       string          `json:"state"`
	Cordoned    bool            `json:"cordoned,omitempty"`
	LastSeen    time.Time       `json:"last_seen,omitzero"`
	Version     string          `json:"version,omitempty"`
	CPUs        int             `json:"cpus"`
	Load1       float64         `json:"load1"`
	MemoryTotal int64           `json:"memory_total"`
	MemoryFree  int64           `json:"memory_free"`
	DiskFree    int64           `json:"disk_free"`
	Workloads   int             `json:"workloads"`      // that have not ended
	In          int             `json:"in,omitempty"`   // moves under way to it
	Out         int             `json:"out,omitempty"`  // and from it
	Away        int             `json:"away,omitempty"` // workloads that drains took from it, and that can return
	Booted      time.Time       `json:"booted,omitzero"`
	Reasons     []reason.Reason `json:"reasons,omitempty"`
}

// WorkloadRow summarises a Workload.
type WorkloadRow struct {
	Name      string         `json:"name"`
	Host      string         `json:"host"`
	State     workload.State `json:"state"`
	Memory    int64          `json:"memory,omitempty"`
	Migration migration.ID   `json:"migration,omitempty"` // the one under way
	// Every is the interval between restore points, or 0 if the workload is not protected. Point is the time of the
	// newest point, and PointPause how long that point paused the tree.
	Every      time.Duration   `json:"every_ns,omitempty"`
	Point      time.Time       `json:"point,omitzero"`
	PointPause time.Duration   `json:"point_pause_ns,omitempty"`
	Recovered  time.Time       `json:"recovered,omitzero"` // when it was last brought back from a point
	Afresh     bool            `json:"afresh,omitempty"`   // that recovery has started it on the point's files
	Reasons    []reason.Reason `json:"reasons,omitempty"`
	// End and Last are copied from Workload.Status.
	End      *workload.End `json:"end,omitempty"`
	Last     *workload.End `json:"last,omitempty"`
	Restarts int           `json:"restarts,omitempty"`
	// Offsite is the instant of its newest off-site point.
	Offsite time.Time `json:"offsite,omitzero"`
	// Stale says that it maps files which its host has replaced.
	Stale bool `json:"stale,omitempty"`
	// CPU is copied from Workload.Status, and Verified from Workload.Newest.
	CPU      int       `json:"cpu_percent,omitempty"`
	Verified time.Time `json:"verified,omitzero"`
	// Set is the value of its SetLabel. Members is set if the row stands for the set, whose State may also be "mixed".
	Set     string   `json:"set,omitempty"`
	Members []string `json:"members,omitempty"`
	// Adopted names its unit, container or process. Project and Jobs are copied from Workload.Status, Address from its spec.
	Adopted string   `json:"adopted,omitempty"`
	Project string   `json:"project,omitempty"`
	Jobs    []string `json:"jobs,omitempty"`
	Address string   `json:"address,omitempty"`
}

// MoveRow summarises a Migration.
type MoveRow struct {
	ID       migration.ID    `json:"id"`
	Workload string          `json:"workload"`
	Source   string          `json:"source"`
	Target   string          `json:"target"`
	Phase    migration.Phase `json:"phase"`
	Plan     string          `json:"plan,omitempty"`
	By       string          `json:"by,omitempty"`
	Began    time.Time       `json:"began"`
	Ended    time.Time       `json:"ended,omitzero"`
	Downtime Downtime        `json:"downtime"`       // before the freeze, Predicted is for a cut-over now
	Sent     int64           `json:"sent,omitempty"` // bytes, as Sent counts them
	// Round, Rate and TimeLeft are copied from Migration.Progress while the migration is copying. TimeLeft is that
	// of the round: how many rounds follow is not known.
	Round    int             `json:"round,omitempty"`
	Rate     float64         `json:"rate,omitempty"`
	TimeLeft time.Duration   `json:"time_left_ns,omitempty"`
	Reasons  []reason.Reason `json:"reasons,omitempty"`
	// Set is the workload's present set. Members is set if the row stands for the moves of several workloads.
	Set     string   `json:"set,omitempty"`
	Members []string `json:"members,omitempty"`
}

// PlanRow summarises a Plan or a Maintenance. The items of a maintenance are its hosts.
type PlanRow struct {
	Name    string    `json:"name"`
	Kind    Kind      `json:"kind"` // KindPlan or KindMaintenance
	Drains  []string  `json:"drains,omitempty"`
	Drills  bool      `json:"drills,omitempty"`
	State   PlanState `json:"state"`
	By      string    `json:"by,omitempty"`
	Created time.Time `json:"created"`
	Started time.Time `json:"started,omitzero"`
	Ended   time.Time `json:"ended,omitzero"`
	NextRun time.Time `json:"next_run,omitzero"`
	Ends    time.Time `json:"ends,omitzero"` // an estimate while it runs; zero if there is none
	Items   int       `json:"items"`
	Done    int       `json:"done"`
	Moving  int       `json:"moving"`
	Failed  int       `json:"failed"` // or skipped, or moved back
	// Reasons lists the plan's own reasons, followed by the first reason of each code from its items.
	Reasons []reason.Reason `json:"reasons,omitempty"`
}

// AuditEntry says who changed what in the record.
type AuditEntry struct {
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`
	By    string    `json:"by,omitempty"`
	What  string    `json:"what"`
	On    string    `json:"on,omitempty"`
	// End is set if the entry is the first to tell how a tree of the workload has ended.
	End *workload.End `json:"end,omitempty"`
	// Effect tells changes of the same kind apart. About is the maintenance, or the workload's set, that the change belongs
	// to. Entries from before protocol 10 have neither.
	Effect Effect  `json:"effect,omitempty"`
	About  Subject `json:"about,omitzero"`
}

// Effect is what a change has done to its subject, where its kind leaves that open.
type Effect string

// EffectOn and EffectOff are those of a cordon, a protection, a shutdown and a person's access. A new workload is
// adopted or started. The others are those of plans and maintenances.
const (
	EffectOn        Effect = "on"
	EffectOff       Effect = "off"
	EffectAdopted   Effect = "adopted"
	EffectStarted   Effect = "started"
	EffectPaused    Effect = "paused"
	EffectResumed   Effect = "resumed"
	EffectRepeated  Effect = "repeated" // resumed, and a host runs the command again
	EffectSkipped   Effect = "skipped"  // resumed without a host
	EffectCancelled Effect = "cancelled"
	EffectFailed    Effect = "failed"
	EffectDone      Effect = "done"
)
