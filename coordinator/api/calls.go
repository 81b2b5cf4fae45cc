package api

import (
	"context"
	"io"
	"time"

	"drover/internal/crypto/recoverykey"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// A method and its directive are the whole declaration of a call; package internal/rpc/call explains them.
//go:generate go run drover/internal/rpc/call/generate

// Calls is the cluster as its users and workers see it. Any coordinator answers: a follower passes the call on to
// the leader. Errors are errs.Error values on both sides; without a leader they are errs.Unavailable. Mutating calls
// return once their effect is in the replicated record.
//
// Releases add methods to it, so another module can implement it only by embedding a Calls.
type Calls interface {
	rpc.Sealed
	Maintainer
	Operating
	Services
	Watcher

	// Calls for anyone with a valid certificate or a listed key.

	// Cluster returns the coordinators and their leader. It works without a leader.
	//drover:call GET /v1/cluster NeedMember
	Cluster(ctx context.Context) (ClusterStatus, error)
	//drover:call GET /v1/hosts NeedMember list
	Hosts(ctx context.Context) ([]Host, error)
	//drover:call GET /v1/workloads NeedMember by-hand
	Workloads(ctx context.Context) ([]Workload, error)
	//drover:call GET /v1/workloads/{name} NeedMember
	Workload(ctx context.Context, name string) (Workload, error)
	//drover:call GET /v1/migrations?workload NeedMember
	Migrations(ctx context.Context, workload string) ([]Migration, error) // "" is all; newest first
	//drover:call GET /v1/migrations/{id} NeedMember
	Migration(ctx context.Context, id migration.ID) (Migration, error)
	// Points asks the hosts for the restore points of a workload, or of all workloads if it is "".
	//drover:call GET /v1/points?workload NeedMember
	Points(ctx context.Context, workload string) (PointList, error)
	// Drills returns the recorded drills of a workload, or of all workloads if it is "", newest first.
	//drover:call GET /v1/drills?workload NeedMember
	Drills(ctx context.Context, workload string) ([]Drill, error)
	// Evidence returns a migration's record, read linearizably, and the conclusions from it.
	//drover:call GET /v1/migrations/{id}/evidence NeedMember
	Evidence(ctx context.Context, id migration.ID) (Evidence, error)
	// Situation queries both hosts and returns the decisions that a person can make about a waiting migration.
	//drover:call GET /v1/migrations/{id}/situation NeedMember
	Situation(ctx context.Context, id migration.ID) (Situation, error)
	// WatchMigration calls f with the current state and then with every change, including progress. It returns when the
	// migration is final, ctx is done or f fails. Call it again after a change of leader.
	//drover:call GET /v1/migrations/{id}/events NeedMember
	WatchMigration(ctx context.Context, id migration.ID, f func(Migration) error) error
	//drover:call GET /v1/plans NeedMember list
	Plans(ctx context.Context) ([]Plan, error)
	//drover:call GET /v1/plans/{name} NeedMember
	Plan(ctx context.Context, name string) (Plan, error)
	// WatchPlan is like WatchMigration, for a plan.
	//drover:call GET /v1/plans/{name}/events NeedMember
	WatchPlan(ctx context.Context, name string, f func(Plan) error) error
	//drover:call GET /v1/groups NeedMember
	Groups(ctx context.Context) ([]WorkloadGroup, error)
	// CheckStop reports whether hosts can be switched off now. It changes nothing.
	//drover:call POST /v1/stops/check NeedMember
	CheckStop(ctx context.Context, req StopCheck) (StopReport, error)
	// Doctor asks both hosts whether a workload can move to target. It changes nothing.
	//drover:call POST /v1/workloads/{name}/doctor {target} NeedMember
	Doctor(ctx context.Context, workload, target string) (DoctorReport, error)
	// Logs copies a workload's output to w; see workerapi.Calls.
	//drover:call POST /v1/workloads/{name}/logs NeedLogs
	Logs(ctx context.Context, workload string, opts workerapi.LogOptions, w io.Writer) error

	// Calls for operators.

	// Run records a workload and starts or adopts it on the named host, or on the one with the most free capacity. It returns
	// when the tree runs.
	//drover:call POST /v1/workloads NeedOperator
	Run(ctx context.Context, req RunRequest) (Workload, error)
	// Stop asks a workload's program to end, with signal or else in its own way, and waits until it has. With a grace it is
	// killed after that time. Without one, a program that does not end is left running, and that is an error.
	//drover:call POST /v1/workloads/{name}/stop {signal grace_ns} NeedOperator
	Stop(ctx context.Context, name string, signal int, grace time.Duration) (Workload, error)
	// Remove deletes a workload and its remains on all hosts. Given a host other than the owner, it deletes only the
	// remains there. Volume files that may be the last copy are kept unless their host is named with Force.
	//drover:call POST /v1/workloads/{name}/remove NeedOperator
	Remove(ctx context.Context, name string, o RemoveOptions) (Removal, error)
	// Continue resumes a stopped workload. On a host other than the owner it needs Force, and returns errs.Refused
	// unless the owner's tree is known to have ended. Ownership moves first, so two copies never run.
	//drover:call POST /v1/workloads/{name}/continue NeedMover
	Continue(ctx context.Context, name string, o ContinueOptions) (Workload, error)
	// Label sets and removes labels on the named hosts and workloads, atomically.
	//drover:call POST /v1/labels NeedOperator
	Label(ctx context.Context, req LabelRequest) error
	// Checkpoint writes images to dir on the workload's host. Restore reads them from dir on host. See
	// workerapi.Calls.
	//drover:call POST /v1/workloads/{name}/checkpoint {dir final_state} NeedOperator
	Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error)
	//drover:call POST /v1/workloads/{name}/restore {host,omitempty dir final_state} NeedOperator
	Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (Workload, error)
	// Protect starts to take restore points of a live workload and store them on other hosts. It replaces any earlier
	// protection. Unprotect stops it.
	//drover:call POST /v1/workloads/{name}/protect NeedOperator
	Protect(ctx context.Context, name string, p Protection) (Workload, error)
	//drover:call POST /v1/workloads/{name}/unprotect NeedOperator
	Unprotect(ctx context.Context, name string) (Workload, error)
	// Recover restores a lost workload on a host that stores one of its restore points. The owner must have reported
	// that the tree ended, or the caller must declare the owner off. Otherwise, or if a host declared off answers, it
	// returns errs.Refused.
	//drover:call POST /v1/workloads/{name}/recover NeedOperator
	Recover(ctx context.Context, name string, o RecoverOptions) (Recovered, error)
	// CheckRecover predicts the outcome of recovering workloads. It changes nothing.
	//drover:call POST /v1/recoveries/check NeedOperator
	CheckRecover(ctx context.Context, req RecoverCheck) ([]RecoverForecast, error)
	// Probe tests a workload where it runs. By default it uses the probes of its protection; with no probes at all, a
	// running workload passes.
	//drover:call POST /v1/workloads/{name}/probe NeedOperator
	Probe(ctx context.Context, name string, p Probing) (workerapi.ProbeReport, error)
	// Drill restores isolated copies of workloads on the hosts that store their restore points, probes them and removes
	// them. It calls f whenever a result changes, until all have ended or ctx is done. It does not affect the
	// workloads.
	//drover:call POST /v1/drills NeedOperator
	Drill(ctx context.Context, req DrillRequest, f func(DrillProgress) error) error
	// Rehearse copies the files of workloads and their sets to a host, starts their units afresh on a throw-away copy of
	// that host, and returns a finding for each. It changes nothing.
	//drover:call POST /v1/rehearsals NeedOperator
	Rehearse(ctx context.Context, req RehearseRequest) ([]workerapi.Finding, error)
	// ScheduleDrill records a plan that drills on a cron schedule (as PlanSpec.Cron). SteerPlan controls it like any
	// plan.
	//drover:call POST /v1/plans/{name}/drill {cron drill} NeedOperator
	ScheduleDrill(ctx context.Context, plan, cron string, req DrillRequest) (Plan, error)
	// Migrate admits a migration and returns at once; follow it with WatchMigration. If the doctor refuses the move,
	// Migrate fails before anything is changed.
	//drover:call POST /v1/migrations NeedMover
	Migrate(ctx context.Context, req MigrateRequest) (Migration, error)
	// AbortMigration asks for a verdict of Abort; errs.Conflict if it has been decided otherwise.
	//drover:call POST /v1/migrations/{id}/abort {reason} NeedMover
	AbortMigration(ctx context.Context, id migration.ID, reason string) (Migration, error)
	// LimitMigration sets a migration's copy bandwidth in bytes per second; 0 means unlimited. It returns errs.Conflict
	// from the freeze on.
	//drover:call POST /v1/migrations/{id}/limit {bytes_per_second} NeedMover
	LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (Migration, error)
	// LimitHost sets the total copy bandwidth of all moves from a host; 0 means unlimited. The limit lasts as long as
	// the host is a member.
	//drover:call POST /v1/hosts/{name}/limit {bytes_per_second} NeedMover
	LimitHost(ctx context.Context, host string, bytesPerSecond int64) (Host, error)
	// DryRun really copies for up to two rounds and then rolls back, without recording anything. It calls f with the
	// progress and finally with the forecast. It stops when ctx is done.
	//drover:call POST /v1/dry-runs NeedMover
	DryRun(ctx context.Context, req MigrateRequest, f func(DryRun) error) error
	// Apply records a plan, which starts now or at its scheduled time. It returns errs.Conflict if an unfinished plan
	// has the same name.
	//drover:call POST /v1/plans NeedMover
	Apply(ctx context.Context, p PlanSpec) (Plan, error)
	// SteerPlan pauses, resumes or cancels a plan. Running migrations go on to their end unless cancelled.
	//drover:call POST /v1/plans/{name}/steer {to} NeedMover
	SteerPlan(ctx context.Context, name string, to PlanState) (Plan, error)
	// Cordon closes a host to new workloads and moves, or reopens it. Its current workloads stay.
	//drover:call POST /v1/hosts/{name}/cordon {on} NeedMover
	Cordon(ctx context.Context, host string, on bool) (Host, error)
	// Return uncordons hosts and, if drains moved workloads off them, records a plan that moves these back.
	//drover:call POST /v1/returns NeedMover
	Return(ctx context.Context, req ReturnRequest) (DrainReport, error)
	// SetGroup changes the rules and members of a group, and LimitPlans the fleet's limit. Moves under way go on.
	//drover:call POST /v1/groups NeedOperator
	SetGroup(ctx context.Context, change GroupChange) (WorkloadGroup, error)
	//drover:call POST /v1/cluster/limit NeedMover
	LimitPlans(ctx context.Context, limit PlanLimit) (PlanLimit, error)
	// Drain records a plan that cordons hosts and moves their workloads away. A dry run only reports the targets.
	//drover:call POST /v1/drains NeedMover
	Drain(ctx context.Context, req DrainRequest) (DrainReport, error)

	// Calls for admins.

	// NewToken creates a join token for one "worker" or "coordinator". ttl defaults to one hour and is at most 720
	// hours.
	//drover:call POST /v1/tokens {role ttl_ns} NeedAdmin
	NewToken(ctx context.Context, role string, ttl time.Duration) (Token, error)
	//drover:call GET /v1/operators NeedAdmin
	Operators(ctx context.Context) ([]Operator, error)
	//drover:call POST /v1/operators NeedAdmin
	SetOperator(ctx context.Context, op Operator) error // role "" removes
	// RemoveHost removes a host and stops accepting its certificates. If it owns workloads or is about to, RemoveHost
	// returns errs.Conflict unless the caller declares it permanently off; the workloads are then lost. Declaring a
	// host off while it still reports returns errs.Refused. Without Off or Force the host must answer, and have no
	// LocalItem that is OnlyHere; if it has one, the error has errs.OnlyCopy.
	//drover:call DELETE /v1/hosts/{name} NeedAdmin
	RemoveHost(ctx context.Context, name string, o RemoveHostOptions) (HostRemoval, error)
	// Resolve records the caller's decision about a host that a migration waits for. It returns errs.Conflict if
	// nothing is waiting, and errs.Refused if the host answers or the evidence contradicts the decision.
	//drover:call POST /v1/migrations/{id}/resolve NeedAdmin
	Resolve(ctx context.Context, id migration.ID, req ResolveRequest) (Migration, error)
	// RotateKeys performs one step of a key rotation: KeyBegin, KeySwitch, KeyRetire or KeyCancel. It returns
	// errs.Conflict if a member is not ready, unless force is set, which leaves that member behind.
	//drover:call POST /v1/cluster/keys {step force,omitempty} NeedAdmin
	RotateKeys(ctx context.Context, step string, force bool) (ClusterStatus, error)
	// RemoveCoordinator removes a coordinator, running or not. A leader transfers its leadership first. It returns
	// errs.Conflict unless a majority of the remaining coordinators answers.
	//drover:call DELETE /v1/coordinators/{name} NeedAdmin
	RemoveCoordinator(ctx context.Context, name string) (ClusterStatus, error)

	// Calls for workers.

	// Heartbeat reports a host's full state.
	//drover:call POST /v1/heartbeat NeedWorker
	Heartbeat(ctx context.Context, hb Heartbeat) (HeartbeatReply, error)
	// Pulse reports only the changes since an earlier report. A worker may use it once HeartbeatReply.Pulses is set.
	//drover:call POST /v1/pulse NeedWorker
	Pulse(ctx context.Context, p Pulse) (PulseReply, error)
	// Leases grants, renews and releases the leases of the host that calls.
	//drover:call POST /v1/leases NeedWorker
	Leases(ctx context.Context, req lease.Request) (lease.Reply, error)
	// Shutdown starts or cancels a drain of the calling host. It returns errs.Refused unless the host has
	// ShutdownLabel.
	//drover:call POST /v1/shutdown {step} NeedWorker
	Shutdown(ctx context.Context, step ShutdownStep) (plan string, err error)
	// Verdict reads a migration's verdict linearizably, so a worker that holds a tree may act on it. An unknown
	// migration returns errs.NotFound, which is not a verdict.
	//drover:call GET /v1/migrations/{id}/verdict NeedWorker
	Verdict(ctx context.Context, id migration.ID) (VerdictReply, error)
	// Renew issues new certificates to the calling worker. key is its public key in authorized_keys form.
	//drover:call POST /v1/renew {key} NeedRenew
	Renew(ctx context.Context, key string) (RenewReply, error)

	// Calls for token holders.

	// Join adds the caller to the cluster.
	//drover:call POST /v1/join NeedJoin
	Join(ctx context.Context, req JoinRequest) (JoinReply, error)

	// Calls for surviving the loss of all coordinators.

	// SetRecoveryKey sets the public half of the recovery key.
	//drover:call POST /v1/cluster/recovery-key NeedAdmin
	SetRecoveryKey(ctx context.Context, req RecoveryKeyRequest) error
	// RotatePointKeys gives the named workloads, or all, new keys for their next restore points. It returns their names.
	//drover:call POST /v1/cluster/point-keys {workloads,omitempty} NeedAdmin
	RotatePointKeys(ctx context.Context, workloads []string) ([]string, error)
	// Backup writes the record and the cluster's keys to w, encrypted for the recovery key.
	//drover:call POST /v1/cluster/backup NeedAdmin
	Backup(ctx context.Context, w io.Writer) error
	// ScheduleBackups sets the schedule, and returns when the first backup is stored. A zero Every ends the schedule.
	//drover:call POST /v1/cluster/backup-schedule NeedAdmin
	ScheduleBackups(ctx context.Context, s BackupSchedule) (Backups, error)
	// Unknown lists the trees and restore points that hosts have of workloads that the record lacks.
	//drover:call POST /v1/unknown NeedOperator
	Unknown(ctx context.Context) ([]Unknown, error)
	// WrappedKeys returns the keys that are stored with a workload's restore points, the newest first.
	//drover:call POST /v1/workloads/{name}/wrapped-keys NeedAdmin
	WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error)
	// TakeOver adds an unknown workload to the record as its hosts have it. For a known one it only adds missing keys.
	//drover:call POST /v1/workloads/{name}/take-over NeedAdmin
	TakeOver(ctx context.Context, name string, req TakeOverRequest) (TakenOver, error)

	// Calls for off-site restore points, and for the files in any point.

	// OffsitePoints lists the points of a workload at an off-site target, the newest first, or those of all workloads for
	// the name "". The record need not have them.
	//drover:call POST /v1/offsite {workload,omitempty from} NeedOperator stream
	OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error)
	// FetchPoint copies an off-site point to a host. The last call of progress describes the host's copy. A repeated call
	// copies only what is missing.
	//drover:call POST /v1/workloads/{name}/offsite/fetch NeedOperator
	FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error
	// VerifyOffsite has a host read all of a workload's points at the target of its protection. Damage is not an error: the
	// last progress lists the points.
	//drover:call POST /v1/workloads/{name}/offsite/verify {} NeedOperator
	VerifyOffsite(ctx context.Context, name string, progress func(VerifyingOffsite) error) error
	// PointFiles lists or copies files of a point. The first piece only identifies the chosen point.
	//drover:call POST /v1/workloads/{name}/points/files NeedOperator
	PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error

	// Calls for verifying the restore points on hosts.

	// VerifyPoints has every host read all its points of a workload, and repairs what it can. Damage is not an error: the
	// result lists it.
	//drover:call POST /v1/workloads/{name}/verify-points NeedOperator
	VerifyPoints(ctx context.Context, name string) (Verified, error)

	// Calls for making a host able to take the workloads of others.

	// Prepare adds the users, packages and files that a host lacks. It sends what is missing, its progress, and unless it
	// is a dry run, the result. What needs a person is no error: the result lists it.
	//drover:call POST /v1/hosts/{name}/prepare NeedOperator
	Prepare(ctx context.Context, host string, req PrepareRequest, send func(Preparation) error) error

	// Calls for services that drover does not manage.

	// Unmanaged asks hosts for their services. It changes nothing. A host that does not answer is not an error: the result says so.
	//drover:call POST /v1/unmanaged NeedMember
	Unmanaged(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error)
	// Discover is Unmanaged, with the doctor's findings for each service and the spec that would adopt it.
	//drover:call POST /v1/unmanaged/examine NeedOperator
	Discover(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error)
	// UnmanagedRules returns the rules for unmanaged services. ChangeUnmanaged changes them and returns the result.
	//drover:call GET /v1/unmanaged/rules NeedMember
	UnmanagedRules(ctx context.Context) (UnmanagedRules, error)
	//drover:call POST /v1/unmanaged/rules NeedOperator
	ChangeUnmanaged(ctx context.Context, change UnmanagedChange) (UnmanagedRules, error)

	// Calls for the local state of hosts.

	// Local lists what a host has beyond a fresh installation, and which of that no other host has. It changes nothing.
	//drover:call GET /v1/hosts/{name}/local NeedOperator
	Local(ctx context.Context, host string) (Local, error)
	// LocalSummary counts the same. Its answer may be a minute old.
	//drover:call GET /v1/hosts/{name}/local/summary NeedMember
	LocalSummary(ctx context.Context, host string) (LocalSummary, error)
	// Decide changes the decisions about a host's local state, and returns them all once the host has them. If it returns
	// errs.Unavailable because the host is silent, the change may be recorded; the host then gets it later.
	//drover:call POST /v1/hosts/{name}/decisions NeedOperator
	Decide(ctx context.Context, host string, change DecisionChange) (workerapi.LocalDecisions, error)

	// Calls for cluster networks.

	//drover:call GET /v1/networks NeedMember
	Networks(ctx context.Context) ([]Network, error)
	// AddNetwork adds a network, unless it exists with these settings. An MTU of 0 stands for the largest that all hosts
	// can carry. It waits a few seconds for the hosts to take the network.
	//drover:call POST /v1/networks NeedAdmin
	AddNetwork(ctx context.Context, n routes.Network) (Network, error)
	//drover:call POST /v1/networks/{name}/remove NeedAdmin
	RemoveNetwork(ctx context.Context, name string) error
	// SetEncryption switches the encryption of all networks on or off, and waits for the hosts to follow.
	//drover:call POST /v1/tunnel/encryption NeedAdmin
	SetEncryption(ctx context.Context, encryption routes.Encryption) error
	// RotateTunnelKeys gives each host a new key for the tunnel, and returns the hosts once all use theirs.
	//drover:call POST /v1/tunnel/keys NeedAdmin
	RotateTunnelKeys(ctx context.Context) ([]string, error)
	// Passing returns a host's transit traffic: the connections that it forwards for workloads on other hosts.
	//drover:call GET /v1/hosts/{name}/passing NeedMember
	Passing(ctx context.Context, host string) ([]routes.Transit, error)
	// CutPassing resets a host's transit connections at both ends, and returns them.
	//drover:call POST /v1/hosts/{name}/cut NeedOperator
	CutPassing(ctx context.Context, host string) ([]routes.Transit, error)

	// Calls for recovering a whole site.

	// RecoverSite begins a recovery, unless one with an equal request (ignoring Reason) is under way. It calls f with the
	// results so far and with each change, until the recovery ends. That is an operation; see Operating.
	//drover:call POST /v1/recoveries/site NeedOperator
	RecoverSite(ctx context.Context, req SiteRequest, f func(SiteResult) error) error
	// StopSite ends the recovery with that request, if there is one. What it has recovered keeps running.
	//drover:call POST /v1/recoveries/site/stop NeedOperator
	StopSite(ctx context.Context, req SiteRequest) error

	// Exec starts a command or a copy in a workload; see workerapi.Calls.
	//drover:call POST /v1/workloads/{name}/exec NeedOperator
	Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error)
}

// Coordinator is another name for Calls.
type Coordinator = Calls

// Services is the part of Calls for starting, changing and releasing workloads.
type Services interface {
	// StartWorkload starts an ended workload on its owner, from the files there. It does nothing if the workload runs.
	//drover:call POST /v1/workloads/{name}/start NeedOperator
	StartWorkload(ctx context.Context, name string) (Workload, error)
	// RestartWorkload ends the tree, if there is one, and starts another. grace is as for Stop.
	//drover:call POST /v1/workloads/{name}/restart {grace_ns} NeedOperator
	RestartWorkload(ctx context.Context, name string, grace time.Duration) (Workload, error)
	// UpdateWorkload gives a workload another spec, and keeps its files, output and restore points. It restarts a running
	// tree if the change cannot be applied to it in place. If the new spec does not start, the old one runs again.
	//drover:call POST /v1/workloads/{name}/update NeedOperator
	UpdateWorkload(ctx context.Context, name string, req UpdateRequest) (Updated, error)
	// Release forgets an adopted workload, and leaves its tree running.
	//drover:call POST /v1/workloads/{name}/release NeedOperator
	Release(ctx context.Context, name string) (Removal, error)
	// HandBack is Release for a service that is to do without drover. It also ends the workload's protection, which deletes
	// its restore points, and has its host add its address at each boot.
	//drover:call POST /v1/workloads/{name}/hand-back NeedOperator
	HandBack(ctx context.Context, name string, req HandBackRequest) (HandedBack, error)
	// CheckSpare says what TakeSpare would entail, or refuses as that would. Without req.Spare it only refuses the host's own
	// address. It changes nothing.
	//drover:call POST /v1/hosts/{name}/spare/check NeedOperator
	CheckSpare(ctx context.Context, host string, req workerapi.SpareRequest) (workerapi.SpareReport, error)
	// TakeSpare makes req.Spare a host's own address, and returns when the host answers there. It goes back by itself unless
	// a workload soon gets req.Address.
	//drover:call POST /v1/hosts/{name}/spare/take NeedOperator
	TakeSpare(ctx context.Context, host string, req workerapi.SpareRequest) error
	// ReturnSpare undoes TakeSpare, unless a workload has got the address.
	//drover:call POST /v1/hosts/{name}/spare/return NeedOperator
	ReturnSpare(ctx context.Context, host string, req workerapi.SpareRequest) error
	// Rearm allows a host to start a systemd unit again that drover disarmed when its workload moved away. Without
	// req.Confirm it only reports the unit's state.
	//drover:call POST /v1/hosts/{name}/rearm NeedOperator
	Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error)
	// Examine is Doctor for a running tree that has not been adopted. It changes nothing.
	//drover:call POST /v1/examinations NeedOperator
	Examine(ctx context.Context, req ExamineRequest) (DoctorReport, error)
}

// CallsOf returns c, since a Coordinator is a Calls.
//
//go:fix inline
func CallsOf(c Coordinator) Calls { return c }
