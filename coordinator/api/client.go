package api

import (
	"context"
	"io"
	"net/http"
	"time"

	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// NewClient returns a Coordinator that calls through c (see link.Pool.HTTP). It returns the coordinator's own errors.
// If the coordinator is unreachable or the connection breaks, it returns errs.Unavailable, and the call may still have
// taken effect.
//
// The result has all calls of the API; CallsOf gives access to them.
func NewClient(c *http.Client) Coordinator {
	straight := *c
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client{http: &straight}
}

// client implements Calls by sending requests. This file has its methods of Coordinator; routes.go has the others.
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
