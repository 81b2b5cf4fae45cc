package api

import (
	"cmp"
	"context"
	"io"

	"drover/internal/model/migration"
	"drover/internal/rpc"
	"drover/internal/rpc/call"
	workerapi "drover/worker/api"
)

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

	callSubmit          = call.Body(row("POST /v1/operations", NeedOperator), Calls.Submit)
	callOperations      = call.List(row("GET /v1/operations", NeedMember), Calls.Operations)
	callOperation       = call.Name(row("GET /v1/operations/{name}", NeedOperator), Calls.Operation)
	callWatchOperation  = call.NameStream(row("GET /v1/operations/{name}/events", NeedOperator), Calls.WatchOperation)
	callCancelOperation = call.Name(row("POST /v1/operations/{name}/cancel", NeedOperator), Calls.CancelOperation)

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
