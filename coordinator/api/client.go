package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"drover/internal/crypto/recoverykey"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// NewClient returns a Coordinator that calls through c (see link.Pool.HTTP). It returns the coordinator's own errors.
// If the coordinator is unreachable or the connection breaks, it returns errs.Unavailable, and the call may still have
// taken effect.
func NewClient(c *http.Client) Coordinator {
	straight := *c
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client{http: &straight}
}

// client implements Calls by sending requests.
type client struct {
	rpc.Seal
	http *http.Client
}

func (c client) Cluster(ctx context.Context) (ClusterStatus, error) {
	return callCluster(ctx, c.http)
}

func (c client) Overview(ctx context.Context, q OverviewQuery) (Overview, error) {
	return callOverview(ctx, c.http, q)
}

func (c client) Health(ctx context.Context) (Health, error) {
	return callHealth(ctx, c.http)
}

func (c client) Explain(ctx context.Context, name string) (Explanation, error) {
	return callExplain(ctx, c.http, name)
}

func (c client) Hosts(ctx context.Context) ([]Host, error) {
	return callHosts(ctx, c.http)
}

func (c client) Workloads(ctx context.Context) ([]Workload, error) {
	return callWorkloads(ctx, c.http)
}

func (c client) Workload(ctx context.Context, name string) (Workload, error) {
	return callWorkload(ctx, c.http, name)
}

func (c client) Points(ctx context.Context, workload string) (PointList, error) {
	return callPoints(ctx, c.http, workload)
}

func (c client) Drills(ctx context.Context, workload string) ([]Drill, error) {
	return callDrills(ctx, c.http, workload)
}

func (c client) Migrations(ctx context.Context, workload string) ([]Migration, error) {
	return callMigrations(ctx, c.http, workload)
}

func (c client) Migration(ctx context.Context, id migration.ID) (Migration, error) {
	return callMigration(ctx, c.http, id)
}

func (c client) Evidence(ctx context.Context, id migration.ID) (Evidence, error) {
	return callEvidence(ctx, c.http, id)
}

func (c client) Situation(ctx context.Context, id migration.ID) (Situation, error) {
	return callSituation(ctx, c.http, id)
}

func (c client) WatchMigration(ctx context.Context, id migration.ID, f func(Migration) error) error {
	return callWatchMigration(ctx, c.http, id, f)
}

func (c client) Plans(ctx context.Context) ([]Plan, error) {
	return callPlans(ctx, c.http)
}

func (c client) Plan(ctx context.Context, name string) (Plan, error) {
	return callPlan(ctx, c.http, name)
}

func (c client) WatchPlan(ctx context.Context, name string, f func(Plan) error) error {
	return callWatchPlan(ctx, c.http, name, f)
}

func (c client) Maintenances(ctx context.Context) ([]Maintenance, error) {
	return callMaintenances(ctx, c.http)
}

func (c client) WatchMaintenance(ctx context.Context, name string, f func(Maintenance) error) error {
	return callWatchMaintenance(ctx, c.http, name, f)
}

func (c client) Doctor(ctx context.Context, workload, target string) (DoctorReport, error) {
	return callDoctor(ctx, c.http, workload, targetCall{target})
}

func (c client) Logs(ctx context.Context, workload string, opts workerapi.LogOptions, w io.Writer) error {
	return callLogs(ctx, c.http, workload, opts, writeTo(w))
}

func (c client) Run(ctx context.Context, req RunRequest) (Workload, error) {
	return callRun(ctx, c.http, req)
}

func (c client) Label(ctx context.Context, req LabelRequest) error {
	_, err := callLabel(ctx, c.http, req)
	return err
}

func (c client) Stop(ctx context.Context, name string, signal int, grace time.Duration) (Workload, error) {
	return callStop(ctx, c.http, name, stopCall{signal, grace})
}

func (c client) Remove(ctx context.Context, name string, o RemoveOptions) (Removal, error) {
	return callRemove(ctx, c.http, name, o)
}

func (c client) Continue(ctx context.Context, name string, o ContinueOptions) (Workload, error) {
	return callContinue(ctx, c.http, name, o)
}

func (c client) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	return callCheckpoint(ctx, c.http, name, imageCall{Dir: dir, Final: final})
}

func (c client) Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (Workload, error) {
	return callRestore(ctx, c.http, name, imageCall{Host: host, Dir: dir, Final: final})
}

func (c client) Protect(ctx context.Context, name string, p Protection) (Workload, error) {
	return callProtect(ctx, c.http, name, p)
}

func (c client) Unprotect(ctx context.Context, name string) (Workload, error) {
	return callUnprotect(ctx, c.http, name)
}

func (c client) Recover(ctx context.Context, name string, o RecoverOptions) (Recovered, error) {
	return callRecover(ctx, c.http, name, o)
}

func (c client) CheckRecover(ctx context.Context, req RecoverCheck) ([]RecoverForecast, error) {
	return callCheckRecover(ctx, c.http, req)
}

func (c client) Probe(ctx context.Context, name string, p Probing) (workerapi.ProbeReport, error) {
	return callProbe(ctx, c.http, name, p)
}

func (c client) Drill(ctx context.Context, req DrillRequest, f func(DrillProgress) error) error {
	return callDrill(ctx, c.http, req, f)
}

func (c client) ScheduleDrill(ctx context.Context, plan, cron string, req DrillRequest) (Plan, error) {
	return callScheduleDrill(ctx, c.http, plan, scheduleCall{cron, req})
}

func (c client) Migrate(ctx context.Context, req MigrateRequest) (Migration, error) {
	return callMigrate(ctx, c.http, req)
}

func (c client) AbortMigration(ctx context.Context, id migration.ID, reason string) (Migration, error) {
	return callAbortMigration(ctx, c.http, id, reasonCall{reason})
}

func (c client) LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (Migration, error) {
	return callLimitMigration(ctx, c.http, id, limitCall{bytesPerSecond})
}

func (c client) LimitHost(ctx context.Context, host string, bytesPerSecond int64) (Host, error) {
	return callLimitHost(ctx, c.http, host, limitCall{bytesPerSecond})
}

func (c client) DryRun(ctx context.Context, req MigrateRequest, f func(DryRun) error) error {
	return callDryRun(ctx, c.http, req, f)
}

func (c client) Apply(ctx context.Context, p PlanSpec) (Plan, error) {
	return callApply(ctx, c.http, p)
}

func (c client) SteerPlan(ctx context.Context, name string, to PlanState) (Plan, error) {
	return callSteerPlan(ctx, c.http, name, steerCall{to})
}

func (c client) Cordon(ctx context.Context, host string, on bool) (Host, error) {
	return callCordon(ctx, c.http, host, cordonCall{on})
}

func (c client) Groups(ctx context.Context) ([]WorkloadGroup, error) {
	return callGroups(ctx, c.http)
}

func (c client) Return(ctx context.Context, req ReturnRequest) (DrainReport, error) {
	return callReturn(ctx, c.http, req)
}

func (c client) SetGroup(ctx context.Context, change GroupChange) (WorkloadGroup, error) {
	return callSetGroup(ctx, c.http, change)
}

func (c client) LimitPlans(ctx context.Context, limit PlanLimit) (PlanLimit, error) {
	return callLimitPlans(ctx, c.http, limit)
}

func (c client) CheckStop(ctx context.Context, req StopCheck) (StopReport, error) {
	return callCheckStop(ctx, c.http, req)
}

func (c client) Mute(ctx context.Context, req MuteRequest) (Health, error) {
	return callMute(ctx, c.http, req)
}

func (c client) Drain(ctx context.Context, req DrainRequest) (DrainReport, error) {
	return callDrain(ctx, c.http, req)
}

func (c client) Maintain(ctx context.Context, spec MaintenanceSpec, dryRun bool) (Maintenance, error) {
	return callMaintain(ctx, c.http, maintainCall{spec, dryRun})
}

func (c client) SteerMaintenance(ctx context.Context, name string, how Steering) (Maintenance, error) {
	return callSteerMaintenance(ctx, c.http, name, steeringCall{how})
}

func (c client) NewToken(ctx context.Context, role string, ttl time.Duration) (Token, error) {
	return callNewToken(ctx, c.http, tokenCall{role, ttl})
}

func (c client) Operators(ctx context.Context) ([]Operator, error) {
	return callOperators(ctx, c.http)
}

func (c client) SetOperator(ctx context.Context, op Operator) error {
	_, err := callSetOperator(ctx, c.http, op)
	return err
}

func (c client) RemoveHost(ctx context.Context, name string, o RemoveHostOptions) (HostRemoval, error) {
	return callRemoveHost(ctx, c.http, name, o)
}

func (c client) Resolve(ctx context.Context, id migration.ID, req ResolveRequest) (Migration, error) {
	return callResolve(ctx, c.http, id, req)
}

func (c client) RotateKeys(ctx context.Context, step string, force bool) (ClusterStatus, error) {
	return callRotateKeys(ctx, c.http, stepCall{step, force})
}

func (c client) RemoveCoordinator(ctx context.Context, name string) (ClusterStatus, error) {
	return callRemoveCoordinator(ctx, c.http, name)
}

func (c client) Heartbeat(ctx context.Context, hb Heartbeat) (HeartbeatReply, error) {
	return callHeartbeat(ctx, c.http, hb)
}

func (c client) Pulse(ctx context.Context, p Pulse) (PulseReply, error) {
	return callPulse(ctx, c.http, p)
}

func (c client) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	return callLeases(ctx, c.http, req)
}

func (c client) Shutdown(ctx context.Context, step ShutdownStep) (string, error) {
	return callShutdown(ctx, c.http, shutdownCall{step})
}

func (c client) Verdict(ctx context.Context, id migration.ID) (VerdictReply, error) {
	return callVerdict(ctx, c.http, id)
}

func (c client) Renew(ctx context.Context, key string) (RenewReply, error) {
	return callRenew(ctx, c.http, keyCall{key})
}

func (c client) Join(ctx context.Context, req JoinRequest) (JoinReply, error) {
	return callJoin(ctx, c.http, req)
}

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
	hosts, err := callDiscover(ctx, c.http, q)
	for _, host := range hosts {
		for _, s := range host.Services {
			workerapi.CodePreviousFindings(s.Why)
		}
	}
	return hosts, err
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

func (c client) Submit(ctx context.Context, req OperationRequest) (Operation, error) {
	return callSubmit(ctx, c.http, req)
}

func (c client) Operations(ctx context.Context) ([]Operation, error) {
	return callOperations(ctx, c.http)
}

func (c client) Operation(ctx context.Context, id string) (Operation, error) {
	return callOperation(ctx, c.http, id)
}

func (c client) WatchOperation(ctx context.Context, id string, f func(Operation) error) error {
	return callWatchOperation(ctx, c.http, id, f)
}

func (c client) CancelOperation(ctx context.Context, id string) (Operation, error) {
	return callCancelOperation(ctx, c.http, id)
}
