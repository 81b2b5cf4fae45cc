package api

import (
	"context"
	"net/http"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Need is the role or level that a route requires.
type Need string

const (
	NeedMember   Need = "member"   // a worker, a coordinator or any operator, viewers included; not token holders
	NeedMover    Need = "mover"    // an operator with the level mover or higher
	NeedOperator Need = "operator" // an operator with the level operator or higher
	NeedAdmin    Need = "admin"
	NeedWorker   Need = "worker"
	NeedRenew    Need = "renew" // a worker, or one whose certificates have expired
	NeedJoin     Need = "join"  // the holder of a token
)

// Admits reports whether p may use routes with that need.
func (n Need) Admits(p pki.Principal) bool {
	switch n {
	case NeedMember:
		return p.Role == pki.RoleWorker || p.Role == pki.RoleCoordinator || p.AtLeast(pki.LevelViewer)
	case NeedMover:
		return p.AtLeast(pki.LevelMover)
	case NeedOperator:
		return p.AtLeast(pki.LevelOperator)
	case NeedAdmin:
		return p.AtLeast(pki.LevelAdmin)
	case NeedWorker:
		return p.Role == pki.RoleWorker
	case NeedRenew:
		return p.Role == pki.RoleWorker || p.Role == pki.RoleLapsed
	case NeedJoin:
		return p.Role == pki.RoleJoin
	}
	return false
}

// maxBody returns the size limit of a request, in bytes. It is lower for routes that viewers, token holders or workers
// with expired certificates can call, because those need only small requests.
func (n Need) maxBody() int64 {
	switch n {
	case NeedMember, NeedRenew, NeedJoin:
		return 64 << 10
	}
	return rpc.MaxBody
}

// Route is one call of the API.
type Route struct {
	Pattern string // as for http.ServeMux
	Need    Need
	serve   func(mux *http.ServeMux, pattern string, c Coordinator)
}

// Request bodies of the calls that have arguments besides the path.
type (
	stopCall struct {
		Signal int           `json:"signal"`
		Grace  time.Duration `json:"grace_ns"`
	}
	graceCall struct {
		Grace time.Duration `json:"grace_ns"`
	}
	imageCall struct {
		Host  string               `json:"host,omitempty"`
		Dir   string               `json:"dir"`
		Final migration.FinalState `json:"final_state"`
	}
	targetCall struct {
		Target string `json:"target"`
	}
	reasonCall struct {
		Reason string `json:"reason"`
	}
	steerCall struct {
		To PlanState `json:"to"`
	}
	cordonCall struct {
		On bool `json:"on"`
	}
	limitCall struct {
		BytesPerSecond int64 `json:"bytes_per_second"`
	}
	scheduleCall struct {
		Cron  string       `json:"cron"`
		Drill DrillRequest `json:"drill"`
	}
	keyCall struct {
		Key string `json:"key"`
	}
	stepCall struct {
		Step  string `json:"step"`
		Force bool   `json:"force,omitempty"`
	}
	tokenCall struct {
		Role string        `json:"role"`
		TTL  time.Duration `json:"ttl_ns"`
	}
)

// Routes lists every call of the API and who may make it.
var Routes = []Route{
	plain("GET /v1/cluster", NeedMember, func(ctx context.Context, c Coordinator) (ClusterStatus, error) { return c.Cluster(ctx) }),
	route("POST /v1/overview", NeedMember, func(r *http.Request, c Coordinator, in OverviewQuery) (Overview, error) {
		return c.Overview(r.Context(), in)
	}),
	plain("GET /v1/health", NeedMember, func(ctx context.Context, c Coordinator) (Health, error) { return c.Health(ctx) }),
	route("GET /v1/explanation", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None) (Explanation, error) {
		return c.Explain(r.Context(), r.URL.Query().Get("name"))
	}),
	list("GET /v1/hosts", NeedMember, func(ctx context.Context, c Coordinator) ([]Host, error) { return c.Hosts(ctx) }),
	{"GET /v1/workloads", NeedMember, serveWorkloads},
	named("GET /v1/workloads/{name}", NeedMember, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (Workload, error) {
		return c.Workload(ctx, name)
	}),
	route("GET /v1/points", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None) (PointList, error) {
		return c.Points(r.Context(), r.URL.Query().Get("workload"))
	}),
	route("GET /v1/drills", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None) ([]Drill, error) {
		return c.Drills(r.Context(), r.URL.Query().Get("workload"))
	}),
	route("GET /v1/migrations", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None) ([]Migration, error) {
		return c.Migrations(r.Context(), r.URL.Query().Get("workload"))
	}),
	moved("GET /v1/migrations/{id}", NeedMember, func(ctx context.Context, c Coordinator, id migration.ID, _ rpc.None) (Migration, error) {
		return c.Migration(ctx, id)
	}),
	moved("GET /v1/migrations/{id}/evidence", NeedMember, func(ctx context.Context, c Coordinator, id migration.ID, _ rpc.None) (Evidence, error) {
		return c.Evidence(ctx, id)
	}),
	moved("GET /v1/migrations/{id}/situation", NeedMember, func(ctx context.Context, c Coordinator, id migration.ID, _ rpc.None) (Situation, error) {
		return c.Situation(ctx, id)
	}),
	stream("GET /v1/migrations/{id}/events", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None, send func(Migration) error) error {
		id := migration.ID(r.PathValue("id"))
		if err := id.Valid(); err != nil {
			return err
		}
		return c.WatchMigration(r.Context(), id, send)
	}),
	list("GET /v1/plans", NeedMember, func(ctx context.Context, c Coordinator) ([]Plan, error) { return c.Plans(ctx) }),
	named("GET /v1/plans/{name}", NeedMember, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (Plan, error) {
		return c.Plan(ctx, name)
	}),
	stream("GET /v1/plans/{name}/events", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None, send func(Plan) error) error {
		return c.WatchPlan(r.Context(), r.PathValue("name"), send)
	}),
	list("GET /v1/maintenances", NeedMember, func(ctx context.Context, c Coordinator) ([]Maintenance, error) {
		return c.Maintenances(ctx)
	}),
	stream("GET /v1/maintenances/{name}/events", NeedMember, func(r *http.Request, c Coordinator, _ rpc.None, send func(Maintenance) error) error {
		return c.WatchMaintenance(r.Context(), r.PathValue("name"), send)
	}),
	named("POST /v1/workloads/{name}/doctor", NeedMember, func(ctx context.Context, c Coordinator, name string, in targetCall) (DoctorReport, error) {
		return c.Doctor(ctx, name, in.Target)
	}),
	plain("POST /v1/unknown", NeedOperator, func(ctx context.Context, c Coordinator) ([]Unknown, error) { return DisastersOf(c).Unknown(ctx) }),
	{"POST /v1/workloads/{name}/logs", NeedMember, serveLogs},

	route("POST /v1/workloads", NeedOperator, func(r *http.Request, c Coordinator, in RunRequest) (Workload, error) { return c.Run(r.Context(), in) }),
	{"POST /v1/workloads/{name}/exec", NeedOperator, serveExec},
	route("POST /v1/labels", NeedOperator, func(r *http.Request, c Coordinator, in LabelRequest) (rpc.None, error) {
		return rpc.None{}, c.Label(r.Context(), in)
	}),
	named("POST /v1/workloads/{name}/stop", NeedOperator, func(ctx context.Context, c Coordinator, name string, in stopCall) (Workload, error) {
		return c.Stop(ctx, name, in.Signal, in.Grace)
	}),
	named("POST /v1/workloads/{name}/start", NeedOperator, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (Workload, error) {
		return ServicesOf(c).StartWorkload(ctx, name)
	}),
	named("POST /v1/workloads/{name}/restart", NeedOperator, func(ctx context.Context, c Coordinator, name string, in graceCall) (Workload, error) {
		return ServicesOf(c).RestartWorkload(ctx, name, in.Grace)
	}),
	named("POST /v1/workloads/{name}/update", NeedOperator, func(ctx context.Context, c Coordinator, name string, in UpdateRequest) (Updated, error) {
		return ServicesOf(c).UpdateWorkload(ctx, name, in)
	}),
	named("POST /v1/workloads/{name}/verify-points", NeedOperator, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (Verified, error) {
		return VerifierOf(c).VerifyPoints(ctx, name)
	}),
	named("POST /v1/workloads/{name}/release", NeedOperator, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (Removal, error) {
		return ServicesOf(c).Release(ctx, name)
	}),
	named("POST /v1/hosts/{name}/rearm", NeedOperator, func(ctx context.Context, c Coordinator, name string, in workerapi.RearmRequest) (workerapi.Disarmed, error) {
		return ServicesOf(c).Rearm(ctx, name, in)
	}),
	route("POST /v1/examinations", NeedOperator, func(r *http.Request, c Coordinator, in ExamineRequest) (DoctorReport, error) {
		return ServicesOf(c).Examine(r.Context(), in)
	}),
	named("POST /v1/workloads/{name}/remove", NeedOperator, func(ctx context.Context, c Coordinator, name string, in RemoveOptions) (Removal, error) {
		return c.Remove(ctx, name, in)
	}),
	named("POST /v1/workloads/{name}/continue", NeedMover, func(ctx context.Context, c Coordinator, name string, in ContinueOptions) (Workload, error) {
		return c.Continue(ctx, name, in)
	}),
	named("POST /v1/workloads/{name}/checkpoint", NeedOperator, func(ctx context.Context, c Coordinator, name string, in imageCall) (workerapi.CheckpointReport, error) {
		return c.Checkpoint(ctx, name, in.Dir, in.Final)
	}),
	named("POST /v1/workloads/{name}/restore", NeedOperator, func(ctx context.Context, c Coordinator, name string, in imageCall) (Workload, error) {
		return c.Restore(ctx, name, in.Host, in.Dir, in.Final)
	}),
	named("POST /v1/workloads/{name}/protect", NeedOperator, func(ctx context.Context, c Coordinator, name string, in Protection) (Workload, error) {
		return c.Protect(ctx, name, in)
	}),
	named("POST /v1/workloads/{name}/unprotect", NeedOperator, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (Workload, error) {
		return c.Unprotect(ctx, name)
	}),
	named("POST /v1/workloads/{name}/recover", NeedOperator, func(ctx context.Context, c Coordinator, name string, in RecoverOptions) (Recovered, error) {
		return c.Recover(ctx, name, in)
	}),
	stream("POST /v1/offsite", NeedOperator, serveOffsitePoints),
	stream("POST /v1/workloads/{name}/offsite/fetch", NeedOperator, serveFetch),
	stream("POST /v1/workloads/{name}/offsite/verify", NeedOperator, serveVerifyOffsite),
	stream("POST /v1/workloads/{name}/points/files", NeedOperator, servePointFiles),
	route("POST /v1/recoveries/check", NeedOperator, func(r *http.Request, c Coordinator, in RecoverCheck) ([]RecoverForecast, error) {
		return c.CheckRecover(r.Context(), in)
	}),
	stream("POST /v1/recoveries/site", NeedOperator, func(r *http.Request, c Coordinator, in SiteRequest, send func(SiteResult) error) error {
		return Sites(c).RecoverSite(r.Context(), in, send)
	}),
	route("POST /v1/recoveries/site/stop", NeedOperator, func(r *http.Request, c Coordinator, in SiteRequest) (rpc.None, error) {
		return rpc.None{}, Sites(c).StopSite(r.Context(), in)
	}),
	named("POST /v1/workloads/{name}/probe", NeedOperator, func(ctx context.Context, c Coordinator, name string, in Probing) (workerapi.ProbeReport, error) {
		return c.Probe(ctx, name, in)
	}),
	stream("POST /v1/drills", NeedOperator, func(r *http.Request, c Coordinator, in DrillRequest, send func(DrillProgress) error) error {
		return c.Drill(r.Context(), in, send)
	}),
	named("POST /v1/plans/{name}/drill", NeedOperator, func(ctx context.Context, c Coordinator, name string, in scheduleCall) (Plan, error) {
		return c.ScheduleDrill(ctx, name, in.Cron, in.Drill)
	}),
	route("POST /v1/migrations", NeedMover, func(r *http.Request, c Coordinator, in MigrateRequest) (Migration, error) {
		return c.Migrate(r.Context(), in)
	}),
	moved("POST /v1/migrations/{id}/abort", NeedMover, func(ctx context.Context, c Coordinator, id migration.ID, in reasonCall) (Migration, error) {
		return c.AbortMigration(ctx, id, in.Reason)
	}),
	moved("POST /v1/migrations/{id}/limit", NeedMover, func(ctx context.Context, c Coordinator, id migration.ID, in limitCall) (Migration, error) {
		return c.LimitMigration(ctx, id, in.BytesPerSecond)
	}),
	named("POST /v1/hosts/{name}/limit", NeedMover, func(ctx context.Context, c Coordinator, name string, in limitCall) (Host, error) {
		return c.LimitHost(ctx, name, in.BytesPerSecond)
	}),
	stream("POST /v1/dry-runs", NeedMover, func(r *http.Request, c Coordinator, in MigrateRequest, send func(DryRun) error) error {
		return c.DryRun(r.Context(), in, send)
	}),
	route("POST /v1/plans", NeedMover, func(r *http.Request, c Coordinator, in PlanSpec) (Plan, error) { return c.Apply(r.Context(), in) }),
	named("POST /v1/plans/{name}/steer", NeedMover, func(ctx context.Context, c Coordinator, name string, in steerCall) (Plan, error) {
		return c.SteerPlan(ctx, name, in.To)
	}),
	named("POST /v1/hosts/{name}/cordon", NeedMover, func(ctx context.Context, c Coordinator, name string, in cordonCall) (Host, error) {
		return c.Cordon(ctx, name, in.On)
	}),
	plain("GET /v1/groups", NeedMember, func(ctx context.Context, c Coordinator) ([]WorkloadGroup, error) { return c.Groups(ctx) }),
	route("POST /v1/returns", NeedMover, func(r *http.Request, c Coordinator, in ReturnRequest) (DrainReport, error) {
		return c.Return(r.Context(), in)
	}),
	route("POST /v1/groups", NeedOperator, func(r *http.Request, c Coordinator, in GroupChange) (WorkloadGroup, error) {
		return c.SetGroup(r.Context(), in)
	}),
	route("POST /v1/cluster/limit", NeedMover, func(r *http.Request, c Coordinator, in PlanLimit) (PlanLimit, error) {
		return c.LimitPlans(r.Context(), in)
	}),
	route("POST /v1/stops/check", NeedMember, func(r *http.Request, c Coordinator, in StopCheck) (StopReport, error) {
		return c.CheckStop(r.Context(), in)
	}),
	route("POST /v1/unmanaged", NeedMember, func(r *http.Request, c Coordinator, in UnmanagedQuery) ([]Unmanaged, error) {
		return DiscovererOf(c).Unmanaged(r.Context(), in)
	}),
	route("POST /v1/unmanaged/examine", NeedOperator, func(r *http.Request, c Coordinator, in UnmanagedQuery) ([]Unmanaged, error) {
		return DiscovererOf(c).Discover(r.Context(), in)
	}),
	plain("GET /v1/unmanaged/rules", NeedMember, func(ctx context.Context, c Coordinator) (UnmanagedRules, error) {
		return DiscovererOf(c).UnmanagedRules(ctx)
	}),
	route("POST /v1/unmanaged/rules", NeedOperator, func(r *http.Request, c Coordinator, in UnmanagedChange) (UnmanagedRules, error) {
		return DiscovererOf(c).ChangeUnmanaged(r.Context(), in)
	}),
	plain("GET /v1/networks", NeedMember, func(ctx context.Context, c Coordinator) ([]Network, error) { return NetworkerOf(c).Networks(ctx) }),
	route("POST /v1/networks", NeedAdmin, func(r *http.Request, c Coordinator, in routes.Network) (Network, error) {
		return NetworkerOf(c).AddNetwork(r.Context(), in)
	}),
	named("POST /v1/networks/{name}/remove", NeedAdmin, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (rpc.None, error) {
		return rpc.None{}, NetworkerOf(c).RemoveNetwork(ctx, name)
	}),
	named("GET /v1/hosts/{name}/passing", NeedMember, func(ctx context.Context, c Coordinator, name string, _ rpc.None) ([]routes.Passing, error) {
		return NetworkerOf(c).Passing(ctx, name)
	}),
	named("POST /v1/hosts/{name}/cut", NeedOperator, func(ctx context.Context, c Coordinator, name string, _ rpc.None) ([]routes.Passing, error) {
		return NetworkerOf(c).CutPassing(ctx, name)
	}),
	route("POST /v1/mutes", NeedMover, func(r *http.Request, c Coordinator, in MuteRequest) (Health, error) {
		return c.Mute(r.Context(), in)
	}),
	route("POST /v1/drains", NeedMover, func(r *http.Request, c Coordinator, in DrainRequest) (DrainReport, error) {
		return c.Drain(r.Context(), in)
	}),

	route("POST /v1/maintenances", NeedAdmin, func(r *http.Request, c Coordinator, in maintainCall) (Maintenance, error) {
		return c.Maintain(r.Context(), in.Spec, in.DryRun)
	}),
	named("POST /v1/maintenances/{name}/steer", NeedAdmin, func(ctx context.Context, c Coordinator, name string, in steeringCall) (Maintenance, error) {
		return c.SteerMaintenance(ctx, name, in.How)
	}),
	route("POST /v1/tokens", NeedAdmin, func(r *http.Request, c Coordinator, in tokenCall) (Token, error) {
		return c.NewToken(r.Context(), in.Role, in.TTL)
	}),
	plain("GET /v1/operators", NeedAdmin, func(ctx context.Context, c Coordinator) ([]Operator, error) { return c.Operators(ctx) }),
	route("POST /v1/operators", NeedAdmin, func(r *http.Request, c Coordinator, in Operator) (rpc.None, error) {
		return rpc.None{}, c.SetOperator(r.Context(), in)
	}),
	named("DELETE /v1/hosts/{name}", NeedAdmin, func(ctx context.Context, c Coordinator, name string, in RemoveHostOptions) (HostRemoval, error) {
		return c.RemoveHost(ctx, name, in)
	}),
	moved("POST /v1/migrations/{id}/resolve", NeedAdmin, func(ctx context.Context, c Coordinator, id migration.ID, in ResolveRequest) (Migration, error) {
		return c.Resolve(ctx, id, in)
	}),
	route("POST /v1/cluster/keys", NeedAdmin, func(r *http.Request, c Coordinator, in stepCall) (ClusterStatus, error) {
		return c.RotateKeys(r.Context(), in.Step, in.Force)
	}),
	route("POST /v1/cluster/recovery-key", NeedAdmin, func(r *http.Request, c Coordinator, in RecoveryKeyRequest) (rpc.None, error) {
		return rpc.None{}, DisastersOf(c).SetRecoveryKey(r.Context(), in)
	}),
	route("POST /v1/cluster/point-keys", NeedAdmin, func(r *http.Request, c Coordinator, in namesCall) ([]string, error) {
		return DisastersOf(c).RotatePointKeys(r.Context(), in.Workloads)
	}),
	stream("POST /v1/cluster/backup", NeedAdmin, func(r *http.Request, c Coordinator, _ rpc.None, send func([]byte) error) error {
		return DisastersOf(c).Backup(r.Context(), pieces(send))
	}),
	route("POST /v1/cluster/backup-schedule", NeedAdmin, func(r *http.Request, c Coordinator, in BackupSchedule) (Backups, error) {
		return DisastersOf(c).ScheduleBackups(r.Context(), in)
	}),
	named("POST /v1/workloads/{name}/wrapped-keys", NeedAdmin, func(ctx context.Context, c Coordinator, name string, _ rpc.None) ([]recoverykey.Wrapped, error) {
		return DisastersOf(c).WrappedKeys(ctx, name)
	}),
	named("POST /v1/workloads/{name}/take-over", NeedAdmin, func(ctx context.Context, c Coordinator, name string, in TakeOverRequest) (TakenOver, error) {
		return DisastersOf(c).TakeOver(ctx, name, in)
	}),
	named("DELETE /v1/coordinators/{name}", NeedAdmin, func(ctx context.Context, c Coordinator, name string, _ rpc.None) (ClusterStatus, error) {
		return c.RemoveCoordinator(ctx, name)
	}),

	route("POST /v1/heartbeat", NeedWorker, func(r *http.Request, c Coordinator, in Heartbeat) (HeartbeatReply, error) {
		return c.Heartbeat(r.Context(), in)
	}),
	route("POST "+PulsePath, NeedWorker, func(r *http.Request, c Coordinator, in Pulse) (PulseReply, error) {
		return c.Pulse(r.Context(), in)
	}),
	route("POST /v1/leases", NeedWorker, func(r *http.Request, c Coordinator, in lease.Request) (lease.Reply, error) {
		return c.Leases(r.Context(), in)
	}),
	route("POST /v1/shutdown", NeedWorker, func(r *http.Request, c Coordinator, in shutdownCall) (string, error) {
		return c.Shutdown(r.Context(), in.Step)
	}),
	moved("GET /v1/migrations/{id}/verdict", NeedWorker, func(ctx context.Context, c Coordinator, id migration.ID, _ rpc.None) (VerdictReply, error) {
		return c.Verdict(ctx, id)
	}),
	route("POST /v1/renew", NeedRenew, func(r *http.Request, c Coordinator, in keyCall) (RenewReply, error) {
		return c.Renew(r.Context(), in.Key)
	}),

	route("POST /v1/join", NeedJoin, func(r *http.Request, c Coordinator, in JoinRequest) (JoinReply, error) {
		return c.Join(r.Context(), in)
	}),
}

func route[In, Out any](pattern string, need Need, f func(r *http.Request, c Coordinator, in In) (Out, error)) Route {
	return Route{pattern, need, func(mux *http.ServeMux, pattern string, c Coordinator) {
		rpc.Handle(mux, pattern, func(r *http.Request, in In) (Out, error) { return f(r, c, in) })
	}}
}

func plain[Out any](pattern string, need Need, f func(ctx context.Context, c Coordinator) (Out, error)) Route {
	return route(pattern, need, func(r *http.Request, c Coordinator, _ rpc.None) (Out, error) { return f(r.Context(), c) })
}

// list returns a route whose reply is a list that grows with the fleet.
func list[T any](pattern string, need Need, f func(ctx context.Context, c Coordinator) ([]T, error)) Route {
	return Route{pattern, need, func(mux *http.ServeMux, pattern string, c Coordinator) {
		rpc.HandleList(mux, pattern, func(r *http.Request) ([]T, error) { return f(r.Context(), c) })
	}}
}

// named returns a route with a {name} in its path. It validates the name before it calls f.
func named[In, Out any](pattern string, need Need, f func(ctx context.Context, c Coordinator, name string, in In) (Out, error)) Route {
	return route(pattern, need, func(r *http.Request, c Coordinator, in In) (Out, error) {
		name := r.PathValue("name")
		if err := workload.ValidName("workload, host or plan", name); err != nil {
			return *new(Out), err
		}
		return f(r.Context(), c, name, in)
	})
}

// moved returns a route with a migration's {id} in its path. It validates the ID before it calls f.
func moved[In, Out any](pattern string, need Need, f func(ctx context.Context, c Coordinator, id migration.ID, in In) (Out, error)) Route {
	return route(pattern, need, func(r *http.Request, c Coordinator, in In) (Out, error) {
		id := migration.ID(r.PathValue("id"))
		if err := id.Valid(); err != nil {
			return *new(Out), err
		}
		return f(r.Context(), c, id, in)
	})
}

func stream[In, T any](pattern string, need Need, f func(r *http.Request, c Coordinator, in In, send func(T) error) error) Route {
	return Route{pattern, need, func(mux *http.ServeMux, pattern string, c Coordinator) {
		rpc.HandleStream(mux, pattern, func(r *http.Request, in In, send func(T) error) error { return f(r, c, in, send) })
	}}
}

// serveLogs streams a workload's output in chunks, so that a copy that fails midway can still report its error.
func serveLogs(mux *http.ServeMux, pattern string, c Coordinator) {
	rpc.HandleStream(mux, pattern, func(r *http.Request, opts workerapi.LogOptions, send func([]byte) error) error {
		name := r.PathValue("name")
		if err := workload.ValidName("workload", name); err != nil {
			return err
		}
		return c.Logs(r.Context(), name, opts, pieces(send))
	})
}

// pieces is an io.Writer that sends each write as one value of a stream.
type pieces func([]byte) error

func (p pieces) Write(b []byte) (int, error) {
	if err := p(b); err != nil {
		return 0, err
	}
	return len(b), nil
}

// NewHandler serves the API from c. It calls authorize with the caller's context before it reads the request.
func NewHandler(c Coordinator, authorize func(ctx context.Context, need Need) error) http.Handler {
	mux := http.NewServeMux()
	for _, r := range Routes {
		inner := http.NewServeMux()
		r.serve(inner, r.Pattern, c)
		mux.HandleFunc(r.Pattern, func(w http.ResponseWriter, req *http.Request) {
			if err := authorize(req.Context(), r.Need); err != nil {
				rpc.WriteError(w, err)
				return
			}
			req.Body = http.MaxBytesReader(w, req.Body, r.Need.maxBody())
			inner.ServeHTTP(w, req)
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		rpc.WriteError(w, errs.New(errs.NotFound, "this coordinator has no %s %s", r.Method, r.URL.Path).WithNext("use the same version of drover on both sides"))
	})
	return mux
}
