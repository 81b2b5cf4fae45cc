package api

import (
	"cmp"
	"context"
	"io"
	"time"

	"drover/internal/crypto/recoverykey"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
	workerapi "drover/worker/api"
)

// A new call needs three entries in this file: a method of Calls, a row in the table, and a method of client. The
// compiler then asks for its implementation.

// Calls is the whole API of a coordinator: the calls of Coordinator, which cannot grow, and all later ones. Get one from
// CallsOf. Releases add methods to it, so another module can implement it only by embedding a Calls.
//
// A coordinator of an older release answers a call that it lacks with errs.NotFound.
type Calls interface {
	rpc.Sealed
	Coordinator

	// Calls for starting, changing and releasing workloads.

	// StartWorkload starts an ended workload on its owner, from the files there. It does nothing if the workload runs.
	StartWorkload(ctx context.Context, name string) (Workload, error)
	// RestartWorkload ends the tree, if there is one, and starts another. grace is as for Stop.
	RestartWorkload(ctx context.Context, name string, grace time.Duration) (Workload, error)
	// UpdateWorkload gives a workload another spec, and keeps its files, output and restore points. It restarts a running
	// tree if the change cannot be applied to it in place. If the new spec does not start, the old one runs again.
	UpdateWorkload(ctx context.Context, name string, req UpdateRequest) (Updated, error)
	// Release forgets an adopted workload, and leaves its tree running.
	Release(ctx context.Context, name string) (Removal, error)
	// HandBack is Release for a service that is to do without drover. It also ends the workload's protection, which deletes
	// its restore points, and has its host add its address at each boot.
	HandBack(ctx context.Context, name string, req HandBackRequest) (HandedBack, error)
	// Rearm allows a host to start a systemd unit again that drover disarmed when its workload moved away. Without
	// req.Confirm it only reports the unit's state.
	Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error)
	// Examine is Doctor for a running tree that has not been adopted. It changes nothing.
	Examine(ctx context.Context, req ExamineRequest) (DoctorReport, error)

	// Calls for surviving the loss of all coordinators.

	// SetRecoveryKey sets the public half of the recovery key.
	SetRecoveryKey(ctx context.Context, req RecoveryKeyRequest) error
	// RotatePointKeys gives the named workloads, or all, new keys for their next restore points. It returns their names.
	RotatePointKeys(ctx context.Context, workloads []string) ([]string, error)
	// Backup writes the record and the cluster's keys to w, encrypted for the recovery key.
	Backup(ctx context.Context, w io.Writer) error
	// ScheduleBackups sets the schedule, and returns when the first backup is stored. A zero Every ends the schedule.
	ScheduleBackups(ctx context.Context, s BackupSchedule) (Backups, error)
	// Unknown lists the trees and restore points that hosts have of workloads that the record lacks.
	Unknown(ctx context.Context) ([]Unknown, error)
	// WrappedKeys returns the keys that are stored with a workload's restore points, the newest first.
	WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error)
	// TakeOver adds an unknown workload to the record as its hosts have it. For a known one it only adds missing keys.
	TakeOver(ctx context.Context, name string, req TakeOverRequest) (TakenOver, error)

	// Calls for off-site restore points, and for the files in any point.

	// OffsitePoints lists the points of a workload at an off-site target, the newest first, or those of all workloads for
	// the name "". The record need not have them.
	OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error)
	// FetchPoint copies an off-site point to a host. The last call of progress describes the host's copy. A repeated call
	// copies only what is missing.
	FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error
	// VerifyOffsite has a host read all of a workload's points at the target of its protection. Damage is not an error: the
	// last progress lists the points.
	VerifyOffsite(ctx context.Context, name string, progress func(VerifyingOffsite) error) error
	// PointFiles lists or copies files of a point. The first piece only identifies the chosen point.
	PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error

	// Calls for verifying the restore points on hosts.

	// VerifyPoints has every host read all its points of a workload, and repairs what it can. Damage is not an error: the
	// result lists it.
	VerifyPoints(ctx context.Context, name string) (Verified, error)

	// Calls for making a host able to take the workloads of others.

	// Prepare adds the users, packages and files that a host lacks. It sends what is missing, its progress, and unless it
	// is a dry run, the result. What needs a person is no error: the result lists it.
	Prepare(ctx context.Context, host string, req PrepareRequest, send func(Preparation) error) error

	// Calls for services that drover does not manage.

	// Unmanaged asks hosts for their services. It changes nothing. A host that does not answer is not an error: the result says so.
	Unmanaged(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error)
	// Discover is Unmanaged, with the doctor's findings for each service and the spec that would adopt it.
	Discover(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error)
	// UnmanagedRules returns the rules for unmanaged services. ChangeUnmanaged changes them and returns the result.
	UnmanagedRules(ctx context.Context) (UnmanagedRules, error)
	ChangeUnmanaged(ctx context.Context, change UnmanagedChange) (UnmanagedRules, error)

	// Calls for cluster networks.

	Networks(ctx context.Context) ([]Network, error)
	// AddNetwork adds a network, unless it exists with these settings. An MTU of 0 stands for the largest that all hosts
	// can carry. It waits a few seconds for the hosts to take the network.
	AddNetwork(ctx context.Context, n routes.Network) (Network, error)
	RemoveNetwork(ctx context.Context, name string) error
	// Passing returns a host's transit traffic: the connections that it forwards for workloads on other hosts.
	Passing(ctx context.Context, host string) ([]routes.Transit, error)
	// CutPassing resets a host's transit connections at both ends, and returns them.
	CutPassing(ctx context.Context, host string) ([]routes.Transit, error)

	// Calls for recovering a whole site.

	// RecoverSite begins a recovery, unless one with an equal request (ignoring Reason) is under way. It calls f with the
	// results so far and with each change, until the recovery ends. The recovery continues if the caller disconnects. It
	// stops if the leader changes, and repeating the call resumes it.
	RecoverSite(ctx context.Context, req SiteRequest, f func(SiteResult) error) error
	// StopSite ends the recovery with that request, if there is one. What it has recovered keeps running.
	StopSite(ctx context.Context, req SiteRequest) error

	// Exec starts a command or a copy in a workload; see workerapi.Calls.
	Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error)
}

// The table of calls. Each row adds a handler to Routes, and yields the function that sends its request.
// Package call explains the kinds of row.
var (
	callCluster          = call.Plain(row("GET /v1/cluster", NeedMember), Calls.Cluster)
	callOverview         = call.Body(row("POST /v1/overview", NeedMember), Calls.Overview)
	callHealth           = call.Plain(row("GET /v1/health", NeedMember), Calls.Health)
	callExplain          = call.Name(row("GET /v1/explanation", NeedMember).NameInQuery("name"), Calls.Explain)
	callHosts            = call.List(row("GET /v1/hosts", NeedMember), Calls.Hosts)
	callWorkloads        = listWorkloads(row("GET /v1/workloads", NeedMember))
	callWorkload         = call.Name(row("GET /v1/workloads/{name}", NeedMember), Calls.Workload)
	callPoints           = call.Name(row("GET /v1/points", NeedMember).NameInQuery("workload"), Calls.Points)
	callDrills           = call.Name(row("GET /v1/drills", NeedMember).NameInQuery("workload"), Calls.Drills)
	callMigrations       = call.Name(row("GET /v1/migrations", NeedMember).NameInQuery("workload"), Calls.Migrations)
	callMigration        = call.Name(row("GET /v1/migrations/{id}", NeedMember), Calls.Migration)
	callEvidence         = call.Name(row("GET /v1/migrations/{id}/evidence", NeedMember), Calls.Evidence)
	callSituation        = call.Name(row("GET /v1/migrations/{id}/situation", NeedMember), Calls.Situation)
	callWatchMigration   = call.NameStream(row("GET /v1/migrations/{id}/events", NeedMember), Calls.WatchMigration)
	callPlans            = call.List(row("GET /v1/plans", NeedMember), Calls.Plans)
	callPlan             = call.Name(row("GET /v1/plans/{name}", NeedMember), Calls.Plan)
	callWatchPlan        = call.NameStream(row("GET /v1/plans/{name}/events", NeedMember).CheckName(nil), Calls.WatchPlan)
	callMaintenances     = call.List(row("GET /v1/maintenances", NeedMember), Calls.Maintenances)
	callWatchMaintenance = call.NameStream(row("GET /v1/maintenances/{name}/events", NeedMember).CheckName(nil), Calls.WatchMaintenance)
	callDoctor           = call.NameBody(row("POST /v1/workloads/{name}/doctor", NeedMember),
		func(c Calls, ctx context.Context, name string, in targetCall) (DoctorReport, error) {
			return c.Doctor(ctx, name, in.Target)
		})
	callUnknown = call.Plain(row("POST /v1/unknown", NeedOperator), Calls.Unknown)
	callLogs    = call.NameBodyStream(row("POST /v1/workloads/{name}/logs", NeedLogs).CheckName(validWorkload),
		func(c Calls, ctx context.Context, name string, in workerapi.LogOptions, send func([]byte) error) error {
			return c.Logs(ctx, name, in, pieces(send))
		})

	callRun  = call.Body(row("POST /v1/workloads", NeedOperator), Calls.Run)
	callExec = call.Upgrade(row("POST /v1/workloads/{name}/exec", NeedOperator).CheckName(validWorkload),
		func(c Calls, ctx context.Context, name string, in workerapi.ExecRequest) (io.ReadWriteCloser, error) {
			if err := in.Validate(); err != nil {
				return nil, err
			}
			return c.Exec(ctx, name, in)
		})
	callLabel = call.Body(row("POST /v1/labels", NeedOperator),
		func(c Calls, ctx context.Context, in LabelRequest) (rpc.None, error) {
			return rpc.None{}, c.Label(ctx, in)
		})
	callStop = call.NameBody(row("POST /v1/workloads/{name}/stop", NeedOperator),
		func(c Calls, ctx context.Context, name string, in stopCall) (Workload, error) {
			return c.Stop(ctx, name, in.Signal, in.Grace)
		})
	callStartWorkload   = call.Name(row("POST /v1/workloads/{name}/start", NeedOperator), Calls.StartWorkload)
	callRestartWorkload = call.NameBody(row("POST /v1/workloads/{name}/restart", NeedOperator),
		func(c Calls, ctx context.Context, name string, in graceCall) (Workload, error) {
			return c.RestartWorkload(ctx, name, in.Grace)
		})
	callUpdateWorkload = call.NameBody(row("POST /v1/workloads/{name}/update", NeedOperator), Calls.UpdateWorkload)
	callVerifyPoints   = call.Name(row("POST /v1/workloads/{name}/verify-points", NeedOperator), Calls.VerifyPoints)
	callRelease        = call.Name(row("POST /v1/workloads/{name}/release", NeedOperator), Calls.Release)
	callPrepare        = call.NameBodyStream(row("POST /v1/hosts/{name}/prepare", NeedOperator), Calls.Prepare)
	callHandBack       = call.NameBody(row("POST /v1/workloads/{name}/hand-back", NeedOperator), Calls.HandBack)
	callRearm          = call.NameBody(row("POST /v1/hosts/{name}/rearm", NeedOperator), Calls.Rearm)
	callExamine        = call.Body(row("POST /v1/examinations", NeedOperator), Calls.Examine)
	callRemove         = call.NameBody(row("POST /v1/workloads/{name}/remove", NeedOperator), Calls.Remove)
	callContinue       = call.NameBody(row("POST /v1/workloads/{name}/continue", NeedMover), Calls.Continue)
	callCheckpoint     = call.NameBody(row("POST /v1/workloads/{name}/checkpoint", NeedOperator),
		func(c Calls, ctx context.Context, name string, in imageCall) (workerapi.CheckpointReport, error) {
			return c.Checkpoint(ctx, name, in.Dir, in.Final)
		})
	callRestore = call.NameBody(row("POST /v1/workloads/{name}/restore", NeedOperator),
		func(c Calls, ctx context.Context, name string, in imageCall) (Workload, error) {
			return c.Restore(ctx, name, in.Host, in.Dir, in.Final)
		})
	callProtect       = call.NameBody(row("POST /v1/workloads/{name}/protect", NeedOperator), Calls.Protect)
	callUnprotect     = call.Name(row("POST /v1/workloads/{name}/unprotect", NeedOperator), Calls.Unprotect)
	callRecover       = call.NameBody(row("POST /v1/workloads/{name}/recover", NeedOperator), Calls.Recover)
	callOffsitePoints = call.BodyStream(row("POST /v1/offsite", NeedOperator),
		func(c Calls, ctx context.Context, in offsiteCall, send func(workerapi.OffsitePoint) error) error {
			if err := in.check(); err != nil {
				return err
			}
			all, err := c.OffsitePoints(ctx, in.Workload, in.From)
			for i := 0; i < len(all) && err == nil; i++ {
				err = send(all[i])
			}
			return err
		})
	callFetchPoint = call.NameBodyStream(row("POST /v1/workloads/{name}/offsite/fetch", NeedOperator).CheckName(validWorkload),
		func(c Calls, ctx context.Context, name string, in FetchRequest, send func(Fetching) error) error {
			if err := in.Check(); err != nil {
				return err
			}
			return c.FetchPoint(ctx, name, in, send)
		})
	callVerifyOffsite = call.NameBodyStream(row("POST /v1/workloads/{name}/offsite/verify", NeedOperator).CheckName(validWorkload),
		func(c Calls, ctx context.Context, name string, _ rpc.None, send func(VerifyingOffsite) error) error {
			return c.VerifyOffsite(ctx, name, send)
		})
	callPointFiles = call.NameBodyStream(row("POST /v1/workloads/{name}/points/files", NeedOperator).CheckName(validWorkload),
		func(c Calls, ctx context.Context, name string, in FilesRequest, send func(FilesPiece) error) error {
			if err := cmp.Or(in.PointChoice.Check(), in.FilesQuery.Check()); err != nil {
				return err
			}
			return c.PointFiles(ctx, name, in, send)
		})
	callCheckRecover  = call.Body(row("POST /v1/recoveries/check", NeedOperator), Calls.CheckRecover)
	callRecoverSite   = call.BodyStream(row("POST /v1/recoveries/site", NeedOperator), Calls.RecoverSite)
	callStopSite      = call.BodyNoReply(row("POST /v1/recoveries/site/stop", NeedOperator), Calls.StopSite)
	callProbe         = call.NameBody(row("POST /v1/workloads/{name}/probe", NeedOperator), Calls.Probe)
	callDrill         = call.BodyStream(row("POST /v1/drills", NeedOperator), Calls.Drill)
	callScheduleDrill = call.NameBody(row("POST /v1/plans/{name}/drill", NeedOperator),
		func(c Calls, ctx context.Context, name string, in scheduleCall) (Plan, error) {
			return c.ScheduleDrill(ctx, name, in.Cron, in.Drill)
		})
	callMigrate        = call.Body(row("POST /v1/migrations", NeedMover), Calls.Migrate)
	callAbortMigration = call.NameBody(row("POST /v1/migrations/{id}/abort", NeedMover),
		func(c Calls, ctx context.Context, id migration.ID, in reasonCall) (Migration, error) {
			return c.AbortMigration(ctx, id, in.Reason)
		})
	callLimitMigration = call.NameBody(row("POST /v1/migrations/{id}/limit", NeedMover),
		func(c Calls, ctx context.Context, id migration.ID, in limitCall) (Migration, error) {
			return c.LimitMigration(ctx, id, in.BytesPerSecond)
		})
	callLimitHost = call.NameBody(row("POST /v1/hosts/{name}/limit", NeedMover),
		func(c Calls, ctx context.Context, name string, in limitCall) (Host, error) {
			return c.LimitHost(ctx, name, in.BytesPerSecond)
		})
	callDryRun    = call.BodyStream(row("POST /v1/dry-runs", NeedMover), Calls.DryRun)
	callApply     = call.Body(row("POST /v1/plans", NeedMover), Calls.Apply)
	callSteerPlan = call.NameBody(row("POST /v1/plans/{name}/steer", NeedMover),
		func(c Calls, ctx context.Context, name string, in steerCall) (Plan, error) {
			return c.SteerPlan(ctx, name, in.To)
		})
	callCordon = call.NameBody(row("POST /v1/hosts/{name}/cordon", NeedMover),
		func(c Calls, ctx context.Context, name string, in cordonCall) (Host, error) {
			return c.Cordon(ctx, name, in.On)
		})
	callGroups          = call.Plain(row("GET /v1/groups", NeedMember), Calls.Groups)
	callReturn          = call.Body(row("POST /v1/returns", NeedMover), Calls.Return)
	callSetGroup        = call.Body(row("POST /v1/groups", NeedOperator), Calls.SetGroup)
	callLimitPlans      = call.Body(row("POST /v1/cluster/limit", NeedMover), Calls.LimitPlans)
	callCheckStop       = call.Body(row("POST /v1/stops/check", NeedMember), Calls.CheckStop)
	callUnmanaged       = call.Body(row("POST /v1/unmanaged", NeedMember), Calls.Unmanaged)
	callDiscover        = call.Body(row("POST /v1/unmanaged/examine", NeedOperator), Calls.Discover)
	callUnmanagedRules  = call.Plain(row("GET /v1/unmanaged/rules", NeedMember), Calls.UnmanagedRules)
	callChangeUnmanaged = call.Body(row("POST /v1/unmanaged/rules", NeedOperator), Calls.ChangeUnmanaged)
	callNetworks        = call.Plain(row("GET /v1/networks", NeedMember), Calls.Networks)
	callAddNetwork      = call.Body(row("POST /v1/networks", NeedAdmin), Calls.AddNetwork)
	callRemoveNetwork   = call.Name(row("POST /v1/networks/{name}/remove", NeedAdmin),
		func(c Calls, ctx context.Context, name string) (rpc.None, error) {
			return rpc.None{}, c.RemoveNetwork(ctx, name)
		})
	callTransit    = call.Name(row("GET /v1/hosts/{name}/passing", NeedMember), Calls.Passing)
	callCutTransit = call.Name(row("POST /v1/hosts/{name}/cut", NeedOperator), Calls.CutPassing)
	callMute       = call.Body(row("POST /v1/mutes", NeedMover), Calls.Mute)
	callDrain      = call.Body(row("POST /v1/drains", NeedMover), Calls.Drain)

	callMaintain = call.Body(row("POST /v1/maintenances", NeedAdmin),
		func(c Calls, ctx context.Context, in maintainCall) (Maintenance, error) {
			return c.Maintain(ctx, in.Spec, in.DryRun)
		})
	callSteerMaintenance = call.NameBody(row("POST /v1/maintenances/{name}/steer", NeedAdmin),
		func(c Calls, ctx context.Context, name string, in steeringCall) (Maintenance, error) {
			return c.SteerMaintenance(ctx, name, in.How)
		})
	callNewToken = call.Body(row("POST /v1/tokens", NeedAdmin),
		func(c Calls, ctx context.Context, in tokenCall) (Token, error) {
			return c.NewToken(ctx, in.Role, in.TTL)
		})
	callOperators   = call.Plain(row("GET /v1/operators", NeedAdmin), Calls.Operators)
	callSetOperator = call.Body(row("POST /v1/operators", NeedAdmin),
		func(c Calls, ctx context.Context, in Operator) (rpc.None, error) {
			return rpc.None{}, c.SetOperator(ctx, in)
		})
	callRemoveHost = call.NameBody(row("DELETE /v1/hosts/{name}", NeedAdmin), Calls.RemoveHost)
	callResolve    = call.NameBody(row("POST /v1/migrations/{id}/resolve", NeedAdmin), Calls.Resolve)
	callRotateKeys = call.Body(row("POST /v1/cluster/keys", NeedAdmin),
		func(c Calls, ctx context.Context, in stepCall) (ClusterStatus, error) {
			return c.RotateKeys(ctx, in.Step, in.Force)
		})
	callSetRecoveryKey  = call.BodyNoReply(row("POST /v1/cluster/recovery-key", NeedAdmin), Calls.SetRecoveryKey)
	callRotatePointKeys = call.Body(row("POST /v1/cluster/point-keys", NeedAdmin),
		func(c Calls, ctx context.Context, in namesCall) ([]string, error) {
			return c.RotatePointKeys(ctx, in.Workloads)
		})
	callBackup = call.PlainStream(row("POST /v1/cluster/backup", NeedAdmin),
		func(c Calls, ctx context.Context, send func([]byte) error) error {
			return c.Backup(ctx, pieces(send))
		})
	callScheduleBackups   = call.Body(row("POST /v1/cluster/backup-schedule", NeedAdmin), Calls.ScheduleBackups)
	callWrappedKeys       = call.Name(row("POST /v1/workloads/{name}/wrapped-keys", NeedAdmin), Calls.WrappedKeys)
	callTakeOver          = call.NameBody(row("POST /v1/workloads/{name}/take-over", NeedAdmin), Calls.TakeOver)
	callRemoveCoordinator = call.Name(row("DELETE /v1/coordinators/{name}", NeedAdmin), Calls.RemoveCoordinator)

	callHeartbeat = call.Body(row("POST /v1/heartbeat", NeedWorker), Calls.Heartbeat)
	callPulse     = call.Body(row("POST "+PulsePath, NeedWorker), Calls.Pulse)
	callLeases    = call.Body(row("POST /v1/leases", NeedWorker), Calls.Leases)
	callShutdown  = call.Body(row("POST /v1/shutdown", NeedWorker),
		func(c Calls, ctx context.Context, in shutdownCall) (string, error) {
			return c.Shutdown(ctx, in.Step)
		})
	callVerdict = call.Name(row("GET /v1/migrations/{id}/verdict", NeedWorker), Calls.Verdict)
	callRenew   = call.Body(row("POST /v1/renew", NeedRenew),
		func(c Calls, ctx context.Context, in keyCall) (RenewReply, error) {
			return c.Renew(ctx, in.Key)
		})

	callJoin = call.Body(row("POST /v1/join", NeedJoin), Calls.Join)
)

// The client's methods for the calls that Coordinator lacks.

func (c client) StartWorkload(ctx context.Context, name string) (Workload, error) {
	return callStartWorkload(ctx, c.http, name)
}

func (c client) RestartWorkload(ctx context.Context, name string, grace time.Duration) (Workload, error) {
	return callRestartWorkload(ctx, c.http, name, graceCall{grace})
}

func (c client) UpdateWorkload(ctx context.Context, name string, req UpdateRequest) (Updated, error) {
	return callUpdateWorkload(ctx, c.http, name, req)
}

func (c client) Release(ctx context.Context, name string) (Removal, error) {
	return callRelease(ctx, c.http, name)
}

func (c client) HandBack(ctx context.Context, name string, req HandBackRequest) (HandedBack, error) {
	return callHandBack(ctx, c.http, name, req)
}

func (c client) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return callRearm(ctx, c.http, host, req)
}

func (c client) Examine(ctx context.Context, req ExamineRequest) (DoctorReport, error) {
	return callExamine(ctx, c.http, req)
}

func (c client) SetRecoveryKey(ctx context.Context, req RecoveryKeyRequest) error {
	return callSetRecoveryKey(ctx, c.http, req)
}

func (c client) RotatePointKeys(ctx context.Context, workloads []string) ([]string, error) {
	return callRotatePointKeys(ctx, c.http, namesCall{workloads})
}

func (c client) Backup(ctx context.Context, w io.Writer) error {
	return callBackup(ctx, c.http, writeTo(w))
}

func (c client) ScheduleBackups(ctx context.Context, s BackupSchedule) (Backups, error) {
	return callScheduleBackups(ctx, c.http, s)
}

func (c client) Unknown(ctx context.Context) ([]Unknown, error) {
	return callUnknown(ctx, c.http)
}

func (c client) WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error) {
	return callWrappedKeys(ctx, c.http, name)
}

func (c client) TakeOver(ctx context.Context, name string, req TakeOverRequest) (TakenOver, error) {
	return callTakeOver(ctx, c.http, name, req)
}

func (c client) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	all := []workerapi.OffsitePoint{}
	err := callOffsitePoints(ctx, c.http, offsiteCall{name, from}, func(p workerapi.OffsitePoint) error {
		all = append(all, p)
		return nil
	})
	return all, err
}

func (c client) FetchPoint(ctx context.Context, name string, req FetchRequest, progress func(Fetching) error) error {
	return callFetchPoint(ctx, c.http, name, req, progress)
}

func (c client) VerifyOffsite(ctx context.Context, name string, progress func(VerifyingOffsite) error) error {
	return callVerifyOffsite(ctx, c.http, name, rpc.None{}, progress)
}

func (c client) PointFiles(ctx context.Context, name string, req FilesRequest, send func(FilesPiece) error) error {
	return callPointFiles(ctx, c.http, name, req, send)
}

func (c client) Prepare(ctx context.Context, host string, req PrepareRequest, send func(Preparation) error) error {
	return callPrepare(ctx, c.http, host, req, send)
}

func (c client) VerifyPoints(ctx context.Context, name string) (Verified, error) {
	return callVerifyPoints(ctx, c.http, name)
}

func (c client) Unmanaged(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error) {
	return callUnmanaged(ctx, c.http, q)
}

func (c client) Discover(ctx context.Context, q UnmanagedQuery) ([]Unmanaged, error) {
	return callDiscover(ctx, c.http, q)
}

func (c client) UnmanagedRules(ctx context.Context) (UnmanagedRules, error) {
	return callUnmanagedRules(ctx, c.http)
}

func (c client) ChangeUnmanaged(ctx context.Context, change UnmanagedChange) (UnmanagedRules, error) {
	return callChangeUnmanaged(ctx, c.http, change)
}

func (c client) Networks(ctx context.Context) ([]Network, error) {
	return callNetworks(ctx, c.http)
}

func (c client) AddNetwork(ctx context.Context, n routes.Network) (Network, error) {
	return callAddNetwork(ctx, c.http, n)
}

func (c client) RemoveNetwork(ctx context.Context, name string) error {
	_, err := callRemoveNetwork(ctx, c.http, name)
	return err
}

func (c client) Passing(ctx context.Context, host string) ([]routes.Transit, error) {
	return callTransit(ctx, c.http, host)
}

func (c client) CutPassing(ctx context.Context, host string) ([]routes.Transit, error) {
	return callCutTransit(ctx, c.http, host)
}

func (c client) RecoverSite(ctx context.Context, req SiteRequest, f func(SiteResult) error) error {
	return callRecoverSite(ctx, c.http, req, f)
}

func (c client) StopSite(ctx context.Context, req SiteRequest) error {
	return callStopSite(ctx, c.http, req)
}

func (c client) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	return callExec(ctx, c.http, name, req)
}
