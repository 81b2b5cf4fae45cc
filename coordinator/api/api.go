// Package api defines the coordinator's API: its calls, their types, and an HTTP client and handler that run over an
// SSH channel. Commands and workers use it. It does not import the coordinator.
//
// Start with Calls and the table in routes.go, from which the client, the handler and the table of roles are made.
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
	"context"
	"io"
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

// Coordinator is the cluster as its users and workers see it. Any coordinator answers: a follower passes the call on to
// the leader. Errors are errs.Error values on both sides; without a leader they are errs.Unavailable. Mutating calls
// return once their effect is in the replicated record.
//
// This interface is released and never changes. Calls extends it.
type Coordinator interface {
	Maintainer
	Watcher

	// Calls for anyone with a valid certificate or a listed key.

	// Cluster returns the coordinators and their leader. It works without a leader.
	Cluster(ctx context.Context) (ClusterStatus, error)
	Hosts(ctx context.Context) ([]Host, error)
	Workloads(ctx context.Context) ([]Workload, error)
	Workload(ctx context.Context, name string) (Workload, error)
	Migrations(ctx context.Context, workload string) ([]Migration, error) // "" is all; newest first
	Migration(ctx context.Context, id migration.ID) (Migration, error)
	// Points asks the hosts for the restore points of a workload, or of all workloads if it is "".
	Points(ctx context.Context, workload string) (PointList, error)
	// Drills returns the recorded drills of a workload, or of all workloads if it is "", newest first.
	Drills(ctx context.Context, workload string) ([]Drill, error)
	// Evidence returns a migration's record, read linearizably, and the conclusions from it.
	Evidence(ctx context.Context, id migration.ID) (Evidence, error)
	// Situation queries both hosts and returns the decisions that a person can make about a waiting migration.
	Situation(ctx context.Context, id migration.ID) (Situation, error)
	// WatchMigration calls f with the current state and then with every change, including progress. It returns when the
	// migration is final, ctx is done or f fails. Call it again after a change of leader.
	WatchMigration(ctx context.Context, id migration.ID, f func(Migration) error) error
	Plans(ctx context.Context) ([]Plan, error)
	Plan(ctx context.Context, name string) (Plan, error)
	// WatchPlan is like WatchMigration, for a plan.
	WatchPlan(ctx context.Context, name string, f func(Plan) error) error
	Groups(ctx context.Context) ([]WorkloadGroup, error)
	// CheckStop reports whether hosts can be switched off now. It changes nothing.
	CheckStop(ctx context.Context, req StopCheck) (StopReport, error)
	// Doctor asks both hosts whether a workload can move to target. It changes nothing.
	Doctor(ctx context.Context, workload, target string) (DoctorReport, error)
	// Logs copies a workload's output to w; see workerapi.Worker.
	Logs(ctx context.Context, workload string, opts workerapi.LogOptions, w io.Writer) error

	// Calls for operators.

	// Run records a workload and starts or adopts it on the named host, or on the one with the most free capacity. It returns
	// when the tree runs.
	Run(ctx context.Context, req RunRequest) (Workload, error)
	// Stop asks a workload's program to end, with signal or else in its own way, and waits until it has. With a grace it is
	// killed after that time. Without one, a program that does not end is left running, and that is an error.
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (Workload, error)
	// Remove deletes a workload and its remains on all hosts. Given a host other than the owner, it deletes only the
	// remains there. Volume files that may be the last copy are kept unless their host is named with Force.
	Remove(ctx context.Context, name string, o RemoveOptions) (Removal, error)
	// Continue resumes a stopped workload. On a host other than the owner it needs Force, and returns errs.Refused
	// unless the owner's tree is known to have ended. Ownership moves first, so two copies never run.
	Continue(ctx context.Context, name string, o ContinueOptions) (Workload, error)
	// Label sets and removes labels on the named hosts and workloads, atomically.
	Label(ctx context.Context, req LabelRequest) error
	// Checkpoint writes images to dir on the workload's host. Restore reads them from dir on host. See
	// workerapi.Worker.
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error)
	Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (Workload, error)
	// Protect starts to take restore points of a live workload and store them on other hosts. It replaces any earlier
	// protection. Unprotect stops it.
	Protect(ctx context.Context, name string, p Protection) (Workload, error)
	Unprotect(ctx context.Context, name string) (Workload, error)
	// Recover restores a lost workload on a host that stores one of its restore points. The owner must have reported
	// that the tree ended, or the caller must declare the owner off. Otherwise, or if a host declared off answers, it
	// returns errs.Refused.
	Recover(ctx context.Context, name string, o RecoverOptions) (Recovered, error)
	// CheckRecover predicts the outcome of recovering workloads. It changes nothing.
	CheckRecover(ctx context.Context, req RecoverCheck) ([]RecoverForecast, error)
	// Probe tests a workload where it runs. By default it uses the probes of its protection; with no probes at all, a
	// running workload passes.
	Probe(ctx context.Context, name string, p Probing) (workerapi.ProbeReport, error)
	// Drill restores isolated copies of workloads on the hosts that store their restore points, probes them and removes
	// them. It calls f whenever a result changes, until all have ended or ctx is done. It does not affect the
	// workloads.
	Drill(ctx context.Context, req DrillRequest, f func(DrillProgress) error) error
	// ScheduleDrill records a plan that drills on a cron schedule (as PlanSpec.Cron). SteerPlan controls it like any
	// plan.
	ScheduleDrill(ctx context.Context, plan, cron string, req DrillRequest) (Plan, error)
	// Migrate admits a migration and returns at once; follow it with WatchMigration. If the doctor refuses the move,
	// Migrate fails before anything is changed.
	Migrate(ctx context.Context, req MigrateRequest) (Migration, error)
	// AbortMigration asks for a verdict of Abort; errs.Conflict if it has been decided otherwise.
	AbortMigration(ctx context.Context, id migration.ID, reason string) (Migration, error)
	// LimitMigration sets a migration's copy bandwidth in bytes per second; 0 means unlimited. It returns errs.Conflict
	// from the freeze on.
	LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (Migration, error)
	// LimitHost sets the total copy bandwidth of all moves from a host; 0 means unlimited. The limit lasts as long as
	// the host is a member.
	LimitHost(ctx context.Context, host string, bytesPerSecond int64) (Host, error)
	// DryRun really copies for up to two rounds and then rolls back, without recording anything. It calls f with the
	// progress and finally with the forecast. It stops when ctx is done.
	DryRun(ctx context.Context, req MigrateRequest, f func(DryRun) error) error
	// Apply records a plan, which starts now or at its scheduled time. It returns errs.Conflict if an unfinished plan
	// has the same name.
	Apply(ctx context.Context, p PlanSpec) (Plan, error)
	// SteerPlan pauses, resumes or cancels a plan. Running migrations go on to their end unless cancelled.
	SteerPlan(ctx context.Context, name string, to PlanState) (Plan, error)
	// Cordon closes a host to new workloads and moves, or reopens it. Its current workloads stay.
	Cordon(ctx context.Context, host string, on bool) (Host, error)
	// Return uncordons hosts and, if drains moved workloads off them, records a plan that moves these back.
	Return(ctx context.Context, req ReturnRequest) (DrainReport, error)
	// SetGroup changes the rules and members of a group, and LimitPlans the fleet's limit. Moves under way go on.
	SetGroup(ctx context.Context, change GroupChange) (WorkloadGroup, error)
	LimitPlans(ctx context.Context, limit PlanLimit) (PlanLimit, error)
	// Drain records a plan that cordons hosts and moves their workloads away. A dry run only reports the targets.
	Drain(ctx context.Context, req DrainRequest) (DrainReport, error)

	// Calls for admins.

	// NewToken creates a join token for one "worker" or "coordinator". ttl defaults to one hour and is at most 720
	// hours.
	NewToken(ctx context.Context, role string, ttl time.Duration) (Token, error)
	Operators(ctx context.Context) ([]Operator, error)
	SetOperator(ctx context.Context, op Operator) error // role "" removes
	// RemoveHost removes a host and stops accepting its certificates. If it owns workloads or is about to, RemoveHost
	// returns errs.Conflict unless the caller declares it permanently off; the workloads are then lost. Declaring a
	// host off while it still reports returns errs.Refused.
	RemoveHost(ctx context.Context, name string, o RemoveHostOptions) (HostRemoval, error)
	// Resolve records the caller's decision about a host that a migration waits for. It returns errs.Conflict if
	// nothing is waiting, and errs.Refused if the host answers or the evidence contradicts the decision.
	Resolve(ctx context.Context, id migration.ID, req ResolveRequest) (Migration, error)
	// RotateKeys performs one step of a key rotation: KeyBegin, KeySwitch, KeyRetire or KeyCancel. It returns
	// errs.Conflict if a member is not ready, unless force is set, which leaves that member behind.
	RotateKeys(ctx context.Context, step string, force bool) (ClusterStatus, error)
	// RemoveCoordinator removes a coordinator, running or not. A leader transfers its leadership first. It returns
	// errs.Conflict unless a majority of the remaining coordinators answers.
	RemoveCoordinator(ctx context.Context, name string) (ClusterStatus, error)

	// Calls for workers.

	// Heartbeat reports a host's full state.
	Heartbeat(ctx context.Context, hb Heartbeat) (HeartbeatReply, error)
	// Pulse reports only the changes since an earlier report. A worker may use it once HeartbeatReply.Pulses is set.
	Pulse(ctx context.Context, p Pulse) (PulseReply, error)
	// Leases grants, renews and releases the leases of the host that calls.
	Leases(ctx context.Context, req lease.Request) (lease.Reply, error)
	// Shutdown starts or cancels a drain of the calling host. It returns errs.Refused unless the host has
	// ShutdownLabel.
	Shutdown(ctx context.Context, step ShutdownStep) (plan string, err error)
	// Verdict reads a migration's verdict linearizably, so a worker that holds a tree may act on it. An unknown
	// migration returns errs.NotFound, which is not a verdict.
	Verdict(ctx context.Context, id migration.ID) (VerdictReply, error)
	// Renew issues new certificates to the calling worker. key is its public key in authorized_keys form.
	Renew(ctx context.Context, key string) (RenewReply, error)

	// Calls for token holders.

	// Join adds the caller to the cluster.
	Join(ctx context.Context, req JoinRequest) (JoinReply, error)
}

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
	Host  string `json:"host,omitempty"`  // remove only the remains on this host; "" removes the workload
	Force bool   `json:"force,omitempty"` // end running and fenced trees first
}

// Removal lists what remains of a removed workload.
type Removal struct {
	Files []Directory `json:"files,omitempty"` // volume directories that were kept
	// Unheard lists unreachable hosts that still have remains of the workload.
	Unheard []string `json:"unheard,omitempty"`
	// Rearmed lists the earlier hosts of an adopted service, which may start it again. Only release 0.2.0 rearms them.
	Rearmed []string `json:"rearmed,omitempty"`
	// Unit is the systemd unit of an adopted service that has run on other hosts. Those hosts cannot start the unit until
	// Calls.Rearm allows it.
	Unit string `json:"unit,omitempty"`
	// Address is the IP address of a released workload. Its host keeps the address until the next boot.
	Address string `json:"address,omitempty"`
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
	Host  string `json:"host,omitempty"`  // "" is the owner
	Force bool   `json:"force,omitempty"` // make Host the owner
	// Off names the owner to declare it switched off or permanently disconnected. It is required if the owner does not
	// answer.
	Off string `json:"off,omitempty"`
}

// RunRequest starts or adopts a workload.
type RunRequest struct {
	Spec workload.Spec `json:"spec"`
	Host string        `json:"host"` // "" lets the coordinator place it (kind run only)
	// Labels are set on the new workload.
	Labels labels.Set `json:"labels,omitempty"`
	Group  string     `json:"group,omitempty"`
	// Fresh starts the workload even if a lost or removed workload with the same name has restore points, or files on
	// another host.
	Fresh bool `json:"fresh,omitempty"`
}

// MigrateRequest asks for one migration.
type MigrateRequest struct {
	Workload string                `json:"workload"`
	To       string                `json:"to"` // a host, or "anywhere"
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
}

// DryRun is the state of a dry run. Forecast is set when it has ended.
type DryRun struct {
	Workload string                `json:"workload"`
	Source   string                `json:"source"`
	Target   string                `json:"target"`
	Options  workerapi.MoveOptions `json:"options"`
	Progress workerapi.Progress    `json:"progress"`
	Forecast *workerapi.Forecast   `json:"forecast,omitempty"`
	Findings []workerapi.Finding   `json:"findings,omitempty"` // the doctor's findings, except plain GO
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
	// Cold says that the findings are those of a cold move.
	Cold bool `json:"cold,omitempty"`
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
