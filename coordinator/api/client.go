package api

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"time"

	"drover/internal/model/migration"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// NewClient returns a Coordinator that calls through c (see link.Pool.HTTP). It returns the coordinator's own errors.
// If the coordinator is unreachable or the connection breaks, it returns errs.Unavailable, and the call may still have
// taken effect.
func NewClient(c *http.Client) Coordinator {
	straight := *c
	straight.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return client{&straight}
}

type client struct{ http *http.Client }

func get[Out any](ctx context.Context, c client, path string) (Out, error) {
	return send[Out](ctx, c, "GET", path, nil)
}

func post[Out any](ctx context.Context, c client, path string, in any) (Out, error) {
	return send[Out](ctx, c, "POST", path, in)
}

func send[Out any](ctx context.Context, c client, method, path string, in any) (Out, error) {
	var out Out
	err := rpc.Call(ctx, c.http, method, path, in, &out)
	return out, err
}

func at(kind, name, verb string) string {
	path := "/v1/" + kind + "/" + url.PathEscape(name)
	if verb != "" {
		path += "/" + verb
	}
	return path
}

func (c client) Cluster(ctx context.Context) (ClusterStatus, error) {
	return get[ClusterStatus](ctx, c, "/v1/cluster")
}

func (c client) Hosts(ctx context.Context) ([]Host, error) {
	return rpc.List[Host](ctx, c.http, "/v1/hosts")
}

func (c client) Workload(ctx context.Context, name string) (Workload, error) {
	return get[Workload](ctx, c, at("workloads", name, ""))
}

func (c client) Migrations(ctx context.Context, workload string) ([]Migration, error) {
	return get[[]Migration](ctx, c, "/v1/migrations?workload="+url.QueryEscape(workload))
}

func (c client) Migration(ctx context.Context, id migration.ID) (Migration, error) {
	return get[Migration](ctx, c, at("migrations", string(id), ""))
}

func (c client) Evidence(ctx context.Context, id migration.ID) (Evidence, error) {
	return get[Evidence](ctx, c, at("migrations", string(id), "evidence"))
}

func (c client) Situation(ctx context.Context, id migration.ID) (Situation, error) {
	return get[Situation](ctx, c, at("migrations", string(id), "situation"))
}

func (c client) Resolve(ctx context.Context, id migration.ID, req ResolveRequest) (Migration, error) {
	return post[Migration](ctx, c, at("migrations", string(id), "resolve"), req)
}

func (c client) WatchMigration(ctx context.Context, id migration.ID, f func(Migration) error) error {
	return rpc.Stream(ctx, c.http, "GET", at("migrations", string(id), "events"), nil, f)
}

func (c client) Plans(ctx context.Context) ([]Plan, error) {
	return rpc.List[Plan](ctx, c.http, "/v1/plans")
}

func (c client) Plan(ctx context.Context, name string) (Plan, error) {
	return get[Plan](ctx, c, at("plans", name, ""))
}

func (c client) WatchPlan(ctx context.Context, name string, f func(Plan) error) error {
	return rpc.Stream(ctx, c.http, "GET", at("plans", name, "events"), nil, f)
}

func (c client) Doctor(ctx context.Context, workload, target string) (DoctorReport, error) {
	return post[DoctorReport](ctx, c, at("workloads", workload, "doctor"), targetCall{target})
}

func (c client) Logs(ctx context.Context, workload string, opts workerapi.LogOptions, w io.Writer) error {
	return rpc.Stream(ctx, c.http, "POST", at("workloads", workload, "logs"), opts, func(piece []byte) error {
		_, err := w.Write(piece)
		return err
	})
}

func (c client) Run(ctx context.Context, req RunRequest) (Workload, error) {
	return post[Workload](ctx, c, "/v1/workloads", req)
}

func (c client) Stop(ctx context.Context, name string, signal int, grace time.Duration) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "stop"), stopCall{signal, grace})
}

func (c client) Remove(ctx context.Context, name string, o RemoveOptions) (Removal, error) {
	return post[Removal](ctx, c, at("workloads", name, "remove"), o)
}

func (c client) Continue(ctx context.Context, name string, o ContinueOptions) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "continue"), o)
}

func (c client) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	return post[workerapi.CheckpointReport](ctx, c, at("workloads", name, "checkpoint"), imageCall{Dir: dir, Final: final})
}

func (c client) Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "restore"), imageCall{Host: host, Dir: dir, Final: final})
}

func (c client) Points(ctx context.Context, workload string) (PointList, error) {
	return get[PointList](ctx, c, "/v1/points?workload="+url.QueryEscape(workload))
}

func (c client) Protect(ctx context.Context, name string, p Protection) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "protect"), p)
}

func (c client) Unprotect(ctx context.Context, name string) (Workload, error) {
	return post[Workload](ctx, c, at("workloads", name, "unprotect"), nil)
}

func (c client) Recover(ctx context.Context, name string, o RecoverOptions) (Recovered, error) {
	return post[Recovered](ctx, c, at("workloads", name, "recover"), o)
}

func (c client) CheckRecover(ctx context.Context, req RecoverCheck) ([]RecoverForecast, error) {
	return post[[]RecoverForecast](ctx, c, "/v1/recoveries/check", req)
}

func (c client) RecoverSite(ctx context.Context, req SiteRequest, f func(SiteResult) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/recoveries/site", req, f)
}

func (c client) StopSite(ctx context.Context, req SiteRequest) error {
	return rpc.Call(ctx, c.http, "POST", "/v1/recoveries/site/stop", req, nil)
}

func (c client) Probe(ctx context.Context, name string, p Probing) (workerapi.ProbeReport, error) {
	return post[workerapi.ProbeReport](ctx, c, at("workloads", name, "probe"), p)
}

func (c client) Drills(ctx context.Context, workload string) ([]Drill, error) {
	return get[[]Drill](ctx, c, "/v1/drills?workload="+url.QueryEscape(workload))
}

func (c client) Drill(ctx context.Context, req DrillRequest, f func(DrillProgress) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/drills", req, f)
}

func (c client) ScheduleDrill(ctx context.Context, plan, cron string, req DrillRequest) (Plan, error) {
	return post[Plan](ctx, c, at("plans", plan, "drill"), scheduleCall{cron, req})
}

func (c client) Migrate(ctx context.Context, req MigrateRequest) (Migration, error) {
	return post[Migration](ctx, c, "/v1/migrations", req)
}

func (c client) AbortMigration(ctx context.Context, id migration.ID, reason string) (Migration, error) {
	return post[Migration](ctx, c, at("migrations", string(id), "abort"), reasonCall{reason})
}

func (c client) LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (Migration, error) {
	return post[Migration](ctx, c, at("migrations", string(id), "limit"), limitCall{bytesPerSecond})
}

func (c client) LimitHost(ctx context.Context, host string, bytesPerSecond int64) (Host, error) {
	return post[Host](ctx, c, at("hosts", host, "limit"), limitCall{bytesPerSecond})
}

func (c client) DryRun(ctx context.Context, req MigrateRequest, f func(DryRun) error) error {
	return rpc.Stream(ctx, c.http, "POST", "/v1/dry-runs", req, f)
}

func (c client) Apply(ctx context.Context, p PlanSpec) (Plan, error) {
	return post[Plan](ctx, c, "/v1/plans", p)
}

func (c client) SteerPlan(ctx context.Context, name string, to PlanState) (Plan, error) {
	return post[Plan](ctx, c, at("plans", name, "steer"), steerCall{to})
}

func (c client) Cordon(ctx context.Context, host string, on bool) (Host, error) {
	return post[Host](ctx, c, at("hosts", host, "cordon"), cordonCall{on})
}

func (c client) Drain(ctx context.Context, req DrainRequest) (DrainReport, error) {
	return post[DrainReport](ctx, c, "/v1/drains", req)
}

func (c client) NewToken(ctx context.Context, role string, ttl time.Duration) (Token, error) {
	return post[Token](ctx, c, "/v1/tokens", tokenCall{role, ttl})
}

func (c client) Operators(ctx context.Context) ([]Operator, error) {
	return get[[]Operator](ctx, c, "/v1/operators")
}

func (c client) SetOperator(ctx context.Context, op Operator) error {
	_, err := post[rpc.None](ctx, c, "/v1/operators", op)
	return err
}

func (c client) RemoveHost(ctx context.Context, name string, o RemoveHostOptions) (HostRemoval, error) {
	return send[HostRemoval](ctx, c, "DELETE", at("hosts", name, ""), o)
}

func (c client) RotateKeys(ctx context.Context, step string, force bool) (ClusterStatus, error) {
	return post[ClusterStatus](ctx, c, "/v1/cluster/keys", stepCall{step, force})
}

func (c client) RemoveCoordinator(ctx context.Context, name string) (ClusterStatus, error) {
	return send[ClusterStatus](ctx, c, "DELETE", at("coordinators", name, ""), nil)
}

func (c client) Heartbeat(ctx context.Context, hb Heartbeat) (HeartbeatReply, error) {
	return post[HeartbeatReply](ctx, c, "/v1/heartbeat", hb)
}

func (c client) Verdict(ctx context.Context, id migration.ID) (VerdictReply, error) {
	return get[VerdictReply](ctx, c, at("migrations", string(id), "verdict"))
}

func (c client) Renew(ctx context.Context, key string) (RenewReply, error) {
	return post[RenewReply](ctx, c, "/v1/renew", keyCall{key})
}

func (c client) Join(ctx context.Context, req JoinRequest) (JoinReply, error) {
	return post[JoinReply](ctx, c, "/v1/join", req)
}
