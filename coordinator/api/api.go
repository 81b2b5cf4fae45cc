// Package api defines the coordinator's API: its calls, their types, and an HTTP client and handler that run over an
// SSH channel. Commands and workers use it. It does not import the coordinator.
//
// Start with Calls, from which the client, the handler and the table of roles are made.
//
// Some routes are outside that table. Only coordinators may call them, and they are never forwarded:
//
//	GET /v1/self           a coordinator's status
//	POST /v1/self/pulses   batched heartbeats
//	POST /v1/self/address  a coordinator's new address
//	POST /v1/self/key      the cluster's next key
//	/v1/replaced           tells an old coordinator of a rebuild
//	/v1/survey             on a worker: asks what it has, for a rebuild
//	/v1/directions         on a silent worker: brings it the coordinators' addresses
package api

import (
	"math"
	"slices"
	"time"

	"drover/internal/model/labels"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Host combines a host's record with its last heartbeat.
type Host struct {
	Name      string              `json:"name"`
	Address   string              `json:"address"`
	Cordoned  bool                `json:"cordoned,omitempty"`
	Bandwidth int64               `json:"bandwidth,omitempty"` // its limit, bytes a second; 0 is none
	Joined    time.Time           `json:"joined"`
	State     string              `json:"state"` // "up", "silent" (no heartbeat for 5 s)
	LastSeen  time.Time           `json:"last_seen,omitzero"`
	Facts     workerapi.HostFacts `json:"facts"`
	Labels    labels.Set          `json:"labels,omitempty"`
	// Reasons explain why the host is silent or accepts no new workloads.
	Reasons []reason.Reason `json:"reasons,omitempty"`
	// DrainsNext is the number of waves until a maintenance drains the host; 1 is the next wave.
	DrainsNext int `json:"drains_next,omitempty"`
}

// RemoveHostOptions say how a host is removed.
type RemoveHostOptions struct {
	// the caller declares the machine switched off or permanently disconnected
	Off bool `json:"off,omitempty"`
	// Force removes a host without asking what exists only there, for example one that is no longer trusted.
	Force bool `json:"force,omitempty"`
}

// HostRemoval is the result of RemoveHost.
type HostRemoval struct {
	Lost []string `json:"lost,omitempty"` // workloads last known to run there
	// LastPoints lists the workloads that are lost or may be, and whose newest restore point may have gone with the host.
	LastPoints []string `json:"last_points,omitempty"`
	// What the host has last reported to have on its disks: files that are set aside, the volumes that workloads have left,
	// and restore points of these workloads. Nothing deletes them.
	SetAside []workerapi.SetAside `json:"set_aside,omitempty"`
	OldData  []workerapi.OldData  `json:"old_data,omitempty"`
	Points   []string             `json:"points,omitempty"`
	// Local is what the last check has found on the host. It is nil after Off or Force.
	Local *LocalSummary `json:"local,omitempty"`
}

// Workload combines a workload's record with its host's last report.
type Workload struct {
	Name      string          `json:"name"`
	Spec      workload.Spec   `json:"spec"`
	Owner     string          `json:"owner"` // the host that may run it
	Epoch     migration.Epoch `json:"epoch"`
	Migration migration.ID    `json:"migration,omitempty"` // the one under way
	Created   time.Time       `json:"created"`
	Status    workload.Status `json:"status"`
	Labels    labels.Set      `json:"labels,omitempty"`
	// Copies lists the remains that other hosts recently reported. It is empty during a migration.
	Copies []Copy `json:"copies,omitempty"`
	// Protection is nil if no restore points are taken. Newest is nil if no host stores one. Recovery is nil if the
	// workload was never recovered.
	Protection *Protection  `json:"protection,omitempty"`
	Newest     *NewestPoint `json:"newest_point,omitempty"`
	Recovery   *Recovery    `json:"recovery,omitempty"`
	// Offsite is nil if the workload has no off-site target. Fetching is nil unless a point is being downloaded from it.
	Offsite  *workerapi.OffsiteStatus `json:"offsite,omitempty"`
	Fetching *Fetching                `json:"fetching,omitempty"`
	// Lease is nil unless the workload runs under one.
	Lease *lease.Lease `json:"lease,omitempty"`
	// Reasons say what the workload waits for, or what is wrong with it.
	Reasons []reason.Reason `json:"reasons,omitempty"`
	Group   string          `json:"group,omitempty"`
	// Rank is its place in the order of its set: a member needs only those of a lower rank, or of the same in a circle. It
	// is 0 if nothing is known of that.
	Rank int `json:"rank,omitempty"`
	// Drained lists the hosts that it was drained from since its last other move, oldest first.
	Drained []string `json:"drained,omitempty"`
	// Restarts counts the times that a new tree has followed an ended one. Status.Last says how the last one ended.
	Restarts int `json:"restarts,omitempty"`
	// Losses are the doctor's warnings about state that the workload's restore points will not contain. They are set only
	// in the reply to Protect.
	Losses []workerapi.Finding `json:"losses,omitempty"`
}

// Copy describes a workload's remains on a host other than its owner, usually a fenced tree.
type Copy struct {
	Host  string          `json:"host"`
	State workload.State  `json:"state"`
	Epoch migration.Epoch `json:"epoch"` // when it was left
	// KeptUntil is when drover removes the frozen source of a move whose copy died on the target. It is zero for others.
	KeptUntil time.Time `json:"kept_until,omitzero"`
}

// RemoveOptions say what to remove of a workload.
type RemoveOptions struct {
	Host  string `json:"host,omitempty" drover:"host"` // remove only the remains on this host; "" removes the workload
	Force bool   `json:"force,omitempty"`              // end running and fenced trees first
}

// Removal lists what remains of a removed workload.
type Removal struct {
	Files []Directory `json:"files,omitempty"` // volume directories that were kept
	// Unheard lists unreachable hosts that still have remains of the workload.
	Unheard []string `json:"unheard,omitempty"`
	// Unit is the systemd unit of an adopted service that has run on other hosts. Those hosts cannot start the unit until
	// Calls.Rearm allows it.
	Unit string `json:"unit,omitempty"`
	// Address is the IP address of a released workload. Its host keeps the address until the next boot.
	Address string `json:"address,omitempty"`
	// Inherited takes the place of Address if that was a host's own.
	Inherited []Inherited `json:"inherited,omitempty"`
	// Roots lists the hosts that have kept the private root file system of one of the workload's former trees.
	Roots []string `json:"roots,omitempty"`
	// Points lists the hosts that are ordered to drop its restore points.
	Points []string `json:"points,omitempty"`
}

// Directory is a directory on a host.
type Directory struct {
	Host string `json:"host"`
	Path string `json:"path"`
	// Older says that the workload has run on another host since.
	Older bool `json:"older,omitempty"`
	// Outlived is true if these files were superseded: the workload continued from a restore point or from other files,
	// so this directory may hold writes that the workload never got.
	Outlived bool `json:"outlived,omitempty"`
}

// ContinueOptions say which tree of a workload is to run.
type ContinueOptions struct {
	Host  string `json:"host,omitempty" drover:"host"` // "" is the owner
	Force bool   `json:"force,omitempty"`              // make Host the owner
	// Off names the owner to declare it switched off or permanently disconnected. It is required if the owner does not
	// answer.
	Off string `json:"off,omitempty" drover:"host"`
}

// RunRequest starts or adopts a workload.
type RunRequest struct {
	Spec workload.Spec `json:"spec"`
	Host string        `json:"host" drover:"host"` // "" lets the coordinator place it (kind run only)
	// Labels are set on the new workload.
	Labels labels.Set `json:"labels,omitempty"`
	Group  string     `json:"group,omitempty"`
	Rank   int        `json:"rank,omitempty"` // see Workload.Rank
	// Fresh starts the workload even if a lost or removed workload with the same name has restore points, or files on
	// another host.
	Fresh bool `json:"fresh,omitempty"`
}

// MigrateRequest asks for one migration.
type MigrateRequest struct {
	Workload string                `json:"workload"`
	To       string                `json:"to" drover:"host"` // a host, or "anywhere"
	Options  workerapi.MoveOptions `json:"options"`
	Plan     string                `json:"plan,omitempty"`
	Set      *SetRequest           `json:"set,omitempty"`
}

// Migration combines a migration's record with the leader's view of its progress.
type Migration struct {
	ID          migration.ID          `json:"id"`
	Workload    string                `json:"workload"`
	Source      string                `json:"source"`
	Target      string                `json:"target"`
	Epoch       migration.Epoch       `json:"epoch"` // at admission
	Phase       migration.Phase       `json:"phase"`
	Verdict     migration.Verdict     `json:"verdict,omitempty"`
	Reason      string                `json:"reason,omitempty"` // of Abort and Reclaim
	Next        string                `json:"next,omitempty"`   // what to do about it
	Options     workerapi.MoveOptions `json:"options"`
	Plan        string                `json:"plan,omitempty"`
	By          string                `json:"by,omitempty"`          // who asked
	Blackout    time.Duration         `json:"blackout_ns,omitempty"` // measured
	Downtime    Downtime              `json:"downtime"`
	Transitions []Transition          `json:"transitions"`
	Progress    workerapi.Progress    `json:"progress"`
	Filling     *workerapi.Filling    `json:"filling,omitempty"`  // progress of the filler; nil once it is done
	Findings    []workerapi.Finding   `json:"findings,omitempty"` // the doctor's findings, except plain GO
	// Reasons lists what it waits for, followed by the cause of an Abort or Reclaim.
	Reasons []reason.Reason `json:"reasons,omitempty"`
	Copied  Copied          `json:"copied,omitzero"` // until the freeze
	// With are the migrations of the other members of its set, which get the same verdict.
	With []migration.ID `json:"with,omitempty"`
	// Pause says where the time of Blackout went.
	Pause Pause `json:"pause,omitzero"`
	// Crash says how the service has died on the target during probation, if it stays there all the same.
	Crash reason.Reason `json:"crash,omitzero"`
	// Faults are what the target has found wrong with the service at the end. Health has those that are left.
	Faults []reason.Reason `json:"faults,omitempty"`
	// Repeat says what follows the rollback of a live move that may fall back to a cold one. Repeats is the reverse link.
	Repeat  Repeat       `json:"repeat,omitzero"`
	Repeats migration.ID `json:"repeats,omitempty"`
}

// Repeat is the cold move that follows a failed live one. At most one field is set.
type Repeat struct {
	Due       bool         `json:"due,omitempty"`       // the leader has yet to admit it, or to find that it would not help
	Migration migration.ID `json:"migration,omitempty"` // it was admitted
	Refused   string       `json:"refused,omitempty"`   // why it was not
}

// IsOver reports whether the migration has ended, and will not change any more.
func (m Migration) IsOver() bool { return m.Phase.Final() && !m.Repeat.Due }

// DryRun is the state of a dry run. Forecast is set when it has ended.
type DryRun struct {
	Workload string                `json:"workload"`
	Source   string                `json:"source"`
	Target   string                `json:"target"`
	Options  workerapi.MoveOptions `json:"options"`
	Progress workerapi.Progress    `json:"progress"`
	Forecast *workerapi.Forecast   `json:"forecast,omitempty"`
	Findings []workerapi.Finding   `json:"findings,omitempty"` // the doctor's findings, except plain GO
	// Restarts is as in DoctorReport. The forecast does not have the time that they take.
	Restarts []string `json:"restarts,omitempty"`
}

// Downtime compares a blackout with its budget and its prediction.
type Downtime struct {
	Budget    time.Duration `json:"budget_ns"`              // --downtime
	Predicted time.Duration `json:"predicted_ns,omitempty"` // when the freeze was granted; 0 if it was not
	Measured  time.Duration `json:"measured_ns,omitempty"`  // 0 if there was none
	// Error is the deviation from the prediction in percent, positive if the blackout was longer. It is 0 unless both
	// are known.
	Error  float64 `json:"error_percent,omitempty"`
	Missed bool    `json:"missed,omitempty"` // the blackout was longer than the budget
}

// NewDowntime computes Error and Missed. A budget of 0 means the default.
func NewDowntime(budget, predicted, measured time.Duration) Downtime {
	if budget == 0 {
		budget = migration.DefaultDowntime
	}
	d := Downtime{Budget: budget, Predicted: predicted, Measured: measured, Missed: measured > budget}
	if predicted > 0 && measured > 0 {
		d.Error = math.Round(1000*float64(measured-predicted)/float64(predicted)) / 10
	}
	return d
}

// Transition is a recorded phase change with its evidence.
type Transition struct {
	Phase migration.Phase `json:"phase"`
	Time  time.Time       `json:"time"`           // the leader's clock when it proposed it
	Index uint64          `json:"index"`          // raft log index
	Term  uint64          `json:"term,omitempty"` // of that entry; 0 if an older drover recorded it
	By    string          `json:"by,omitempty"`   // who proposed it: a coordinator, or the person who asked
	Note  string          `json:"note,omitempty"`
	// Owner and Epoch are the workload's after the transition.
	Owner   string          `json:"owner,omitempty"`
	Epoch   migration.Epoch `json:"epoch,omitempty"`
	Answers []Answer        `json:"answers,omitempty"` // at most one a host
}

// DoctorReport is the verdict on moving one workload to one host.
type DoctorReport struct {
	Workload string              `json:"workload"`
	Source   string              `json:"source"`
	Target   string              `json:"target"`
	Verdict  string              `json:"verdict"` // the worst of the findings
	Findings []workerapi.Finding `json:"findings"`
	// Cold says that the findings are those of a cold move, for all members of a set.
	Cold bool `json:"cold,omitempty"`
	// Restarts names the members of a set that move cold while the others move live.
	Restarts []string `json:"restarts,omitempty"`
	// Volumes has, for the workload and each other member of its set, the paths of its named and detected volumes.
	Volumes map[string][]string `json:"volumes,omitempty"`
}

// Shown returns the verdict to display, like workerapi.Finding.Shown.
func (r DoctorReport) Shown() string { return workerapi.Finding{Verdict: r.Verdict}.Shown() }

// WorstFirst returns the findings sorted by severity, from NO-GO and warnings down to plain GO.
func (r DoctorReport) WorstFirst() []workerapi.Finding {
	rank := map[string]int{workerapi.NoGo: -2, "WARNING": -1, workerapi.Go: 1}
	return slices.SortedStableFunc(slices.Values(r.Findings), func(a, b workerapi.Finding) int { return rank[a.Shown()] - rank[b.Shown()] })
}
