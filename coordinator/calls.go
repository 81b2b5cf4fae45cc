package coordinator

import (
	"context"
	"io"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/internal/execs"
	"drover/coordinator/overview"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// This file passes each call of api.Coordinator to the part that answers it. service.go has the later calls.

// NewToken makes a token that lets one machine join once.
func (c *Coordinator) NewToken(ctx context.Context, role string, ttl time.Duration) (api.Token, error) {
	return asLeader(c, func(*lead) (api.Token, error) { return c.members.NewToken(ctx, role, ttl) })
}

// Operators returns the cluster's users, sorted by name.
func (c *Coordinator) Operators(ctx context.Context) ([]api.Operator, error) {
	return asLeader(c, func(*lead) ([]api.Operator, error) { return c.members.Operators(ctx) })
}

// SetOperator adds or updates a user.
func (c *Coordinator) SetOperator(ctx context.Context, op api.Operator) error {
	return doAsLeader(c, func(*lead) error { return c.members.SetOperator(ctx, op) })
}

// RemoveCoordinator removes a coordinator from Raft, then from the record, and disconnects it.
func (c *Coordinator) RemoveCoordinator(ctx context.Context, name string) (api.ClusterStatus, error) {
	return asLeader(c, func(*lead) (api.ClusterStatus, error) { return c.members.RemoveCoordinator(ctx, name, c.Cluster) })
}

// RotateKeys performs one step of a key rotation.
func (c *Coordinator) RotateKeys(ctx context.Context, step string, force bool) (api.ClusterStatus, error) {
	err := doAsLeader(c, func(l *lead) error { return c.members.RotateKeys(ctx, l.fleet.LastFacts, step, force) })
	if err != nil {
		return api.ClusterStatus{}, err
	}
	return c.Cluster(ctx)
}

// Join adds a machine to the cluster.
func (c *Coordinator) Join(ctx context.Context, req api.JoinRequest) (api.JoinReply, error) {
	return asLeader(c, func(*lead) (api.JoinReply, error) { return c.members.Join(ctx, req) })
}

// Renew issues new certificates to the caller, which authenticated with its certificates or, if they have expired,
// with its key.
func (c *Coordinator) Renew(ctx context.Context, text string) (api.RenewReply, error) {
	return asLeader(c, func(*lead) (api.RenewReply, error) { return c.members.Renew(ctx, text) })
}

// Cluster returns this coordinator's view of the coordinators.
func (c *Coordinator) Cluster(ctx context.Context) (api.ClusterStatus, error) {
	if l := c.lead.Load(); l != nil {
		return l.health.Cluster(ctx)
	}
	return c.members.Status(ctx, nil), nil
}

// Groups returns the groups by name.
func (c *Coordinator) Groups(ctx context.Context) ([]api.WorkloadGroup, error) {
	return asLeader(c, func(l *lead) ([]api.WorkloadGroup, error) { return l.status.Groups(ctx) })
}

// Hosts returns all hosts, sorted by name.
func (c *Coordinator) Hosts(ctx context.Context) ([]api.Host, error) {
	return asLeader(c, func(l *lead) ([]api.Host, error) { return l.status.Hosts(ctx) })
}

// Workloads returns all workloads, sorted by name.
func (c *Coordinator) Workloads(ctx context.Context) ([]api.Workload, error) {
	return asLeader(c, func(l *lead) ([]api.Workload, error) { return l.status.Workloads(ctx) })
}

// Workload returns the named workload.
func (c *Coordinator) Workload(ctx context.Context, name string) (api.Workload, error) {
	return asLeader(c, func(l *lead) (api.Workload, error) { return l.status.Workload(ctx, name) })
}

// Migrations returns the migrations of a workload, or all if it is "", newest first.
func (c *Coordinator) Migrations(ctx context.Context, workload string) ([]api.Migration, error) {
	return asLeader(c, func(l *lead) ([]api.Migration, error) { return l.status.Migrations(ctx, workload) })
}

// Migration returns one migration.
func (c *Coordinator) Migration(ctx context.Context, id migration.ID) (api.Migration, error) {
	return asLeader(c, func(l *lead) (api.Migration, error) { return l.status.Migration(ctx, id) })
}

// Continue resumes a stopped tree on its owner, or on another host after making that host the owner.
func (c *Coordinator) Continue(ctx context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	return asLeader(c, func(l *lead) (api.Workload, error) { return l.lifecycle.Continue(ctx, name, o) })
}

// Logs copies the output from the owner.
func (c *Coordinator) Logs(ctx context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	return doAsLeader(c, func(l *lead) error { return l.lifecycle.Logs(ctx, name, opts, w) })
}

// Exec starts a command or a copy in a workload.
func (c *Coordinator) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	return asLeader(c, func(l *lead) (io.ReadWriteCloser, error) { return execs.Open(ctx, c.node, l.fleet, name, req) })
}

// Probe runs probes against a workload on its host.
func (c *Coordinator) Probe(ctx context.Context, name string, p api.Probing) (workerapi.ProbeReport, error) {
	return asLeader(c, func(l *lead) (workerapi.ProbeReport, error) { return l.lifecycle.Probe(ctx, name, p) })
}

// Remove deletes a workload from the hosts and then from the record.
func (c *Coordinator) Remove(ctx context.Context, name string, o api.RemoveOptions) (api.Removal, error) {
	return asLeader(c, func(l *lead) (api.Removal, error) { return l.lifecycle.Remove(ctx, name, o) })
}

// RemoveHost removes a host.
func (c *Coordinator) RemoveHost(ctx context.Context, name string, o api.RemoveHostOptions) (api.HostRemoval, error) {
	return asLeader(c, func(l *lead) (api.HostRemoval, error) { return l.lifecycle.RemoveHost(ctx, name, o) })
}

// Stop ends the tree and records that it has ended.
func (c *Coordinator) Stop(ctx context.Context, name string, signal int, grace time.Duration) (api.Workload, error) {
	return asLeader(c, func(l *lead) (api.Workload, error) { return l.lifecycle.Stop(ctx, name, signal, grace) })
}

// Checkpoint writes an image on the owner's disk.
func (c *Coordinator) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	return asLeader(c, func(l *lead) (workerapi.CheckpointReport, error) {
		return l.lifecycle.Checkpoint(ctx, name, dir, final)
	})
}

// Restore gives the workload to host at a new epoch, so that no older copy may run, and restores it there.
func (c *Coordinator) Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (api.Workload, error) {
	return asLeader(c, func(l *lead) (api.Workload, error) { return l.lifecycle.Restore(ctx, name, host, dir, final) })
}

// LimitHost limits a host's total outgoing migration bandwidth.
func (c *Coordinator) LimitHost(ctx context.Context, host string, bytesPerSecond int64) (api.Host, error) {
	return asLeader(c, func(l *lead) (api.Host, error) { return l.moves.LimitHost(ctx, host, bytesPerSecond) })
}

// DryRun opens both sessions as a driver would, waits for the source's forecast and rolls both back.
func (c *Coordinator) DryRun(ctx context.Context, req api.MigrateRequest, f func(api.DryRun) error) error {
	return doAsLeader(c, func(l *lead) error { return l.moves.DryRun(ctx, req, f) })
}

// Evidence reads a migration's evidence linearizably, and then asks the other coordinators for their applied index.
func (c *Coordinator) Evidence(ctx context.Context, id migration.ID) (api.Evidence, error) {
	return asLeader(c, func(l *lead) (api.Evidence, error) { return l.moves.Evidence(ctx, id) })
}

// Migrate checks the record, the options, the tree and the target before it changes anything.
func (c *Coordinator) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	return asLeader(c, func(l *lead) (api.Migration, error) { return l.moves.Migrate(ctx, req) })
}

// Doctor runs Migrate's checks without starting a migration.
func (c *Coordinator) Doctor(ctx context.Context, name, to string) (api.DoctorReport, error) {
	return asLeader(c, func(l *lead) (api.DoctorReport, error) { return l.moves.Doctor(ctx, name, to) })
}

// LimitMigration changes a migration's limit in the record; its driver tells the source.
func (c *Coordinator) LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (api.Migration, error) {
	return asLeader(c, func(l *lead) (api.Migration, error) { return l.moves.LimitMigration(ctx, id, bytesPerSecond) })
}

// AbortMigration proposes ABORT from whatever undecided phase the migration is in.
func (c *Coordinator) AbortMigration(ctx context.Context, id migration.ID, why string) (api.Migration, error) {
	return asLeader(c, func(l *lead) (api.Migration, error) { return l.moves.AbortMigration(ctx, id, why) })
}

// WatchMigration calls f with every change of a migration's record or progress.
func (c *Coordinator) WatchMigration(ctx context.Context, id migration.ID, f func(api.Migration) error) error {
	return doAsLeader(c, func(l *lead) error { return l.moves.WatchMigration(ctx, id, f) })
}

// Verdict reads a migration's verdict linearizably: it verifies its leadership first.
func (c *Coordinator) Verdict(ctx context.Context, id migration.ID) (api.VerdictReply, error) {
	return asLeader(c, func(l *lead) (api.VerdictReply, error) { return l.moves.Verdict(ctx, id) })
}

// Situation queries both hosts and returns the decisions that a person can make about a migration.
func (c *Coordinator) Situation(ctx context.Context, id migration.ID) (api.Situation, error) {
	return asLeader(c, func(l *lead) (api.Situation, error) { return l.moves.Situation(ctx, id) })
}

// Resolve records a person's decision if the current situation allows it and the migration has not changed since
// that check.
func (c *Coordinator) Resolve(ctx context.Context, id migration.ID, req api.ResolveRequest) (api.Migration, error) {
	return asLeader(c, func(l *lead) (api.Migration, error) { return l.moves.Resolve(ctx, id, req) })
}

// Heartbeat records a worker's report and returns what the record expects of it.
func (c *Coordinator) Heartbeat(ctx context.Context, hb api.Heartbeat) (api.HeartbeatReply, error) {
	return asLeader(c, func(l *lead) (api.HeartbeatReply, error) { return l.heartbeats.Heartbeat(ctx, hb) })
}

// Pulse handles a worker's pulse, or forwards it to the leader.
func (c *Coordinator) Pulse(ctx context.Context, p api.Pulse) (api.PulseReply, error) {
	return c.relay.Pulse(ctx, p)
}

// Points asks the hosts for the restore points of a workload, or of all workloads if name is "".
func (c *Coordinator) Points(ctx context.Context, name string) (api.PointList, error) {
	return asLeader(c, func(l *lead) (api.PointList, error) { return l.archive.Points(ctx, name) })
}

// Protect configures the restore points of a live workload.
func (c *Coordinator) Protect(ctx context.Context, name string, p api.Protection) (api.Workload, error) {
	return asLeader(c, func(l *lead) (api.Workload, error) { return l.projects.Protect(ctx, name, p) })
}

// Unprotect ends a workload's protection.
func (c *Coordinator) Unprotect(ctx context.Context, name string) (api.Workload, error) {
	return asLeader(c, func(l *lead) (api.Workload, error) { return l.protection.Unprotect(ctx, name) })
}

// Leases grants, renews and releases the leases of the calling host.
func (c *Coordinator) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	return asLeader(c, func(l *lead) (lease.Reply, error) { return l.recovery.Leases(ctx, req) })
}

// Recover gives a lost workload to a host that stores one of its restore points, and restores it there.
func (c *Coordinator) Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	return asLeader(c, func(l *lead) (api.Recovered, error) { return l.recovery.Recover(ctx, name, o) })
}

// CheckRecover runs Recover's checks for each workload, and checks that the hosts have enough memory for all of them
// together.
func (c *Coordinator) CheckRecover(ctx context.Context, req api.RecoverCheck) ([]api.RecoverForecast, error) {
	return asLeader(c, func(l *lead) ([]api.RecoverForecast, error) { return l.recovery.CheckRecover(ctx, req) })
}

// Drill restores isolated copies of workloads from their restore points and reports the progress of each.
func (c *Coordinator) Drill(ctx context.Context, req api.DrillRequest, tell func(api.DrillProgress) error) error {
	return doAsLeader(c, func(l *lead) error { return l.drills.Drill(ctx, req, tell) })
}

// Drills returns the recorded drills, newest first.
func (c *Coordinator) Drills(ctx context.Context, name string) ([]api.Drill, error) {
	return asLeader(c, func(l *lead) ([]api.Drill, error) { return l.drills.Drills(ctx, name) })
}

// Cordon closes a host to new workloads and moves, or reopens it.
func (c *Coordinator) Cordon(ctx context.Context, host string, on bool) (api.Host, error) {
	return asLeader(c, func(l *lead) (api.Host, error) { return l.plans.Cordon(ctx, host, on) })
}

// Drain records a plan that empties hosts.
func (c *Coordinator) Drain(ctx context.Context, req api.DrainRequest) (api.DrainReport, error) {
	return asLeader(c, func(l *lead) (api.DrainReport, error) { return l.plans.Drain(ctx, req) })
}

// Return uncordons hosts and records a plan that moves their drained workloads back.
func (c *Coordinator) Return(ctx context.Context, req api.ReturnRequest) (api.DrainReport, error) {
	return asLeader(c, func(l *lead) (api.DrainReport, error) { return l.plans.Return(ctx, req) })
}

// SetGroup changes a group.
func (c *Coordinator) SetGroup(ctx context.Context, change api.GroupChange) (api.WorkloadGroup, error) {
	return asLeader(c, func(l *lead) (api.WorkloadGroup, error) { return l.plans.SetGroup(ctx, change) })
}

// LimitPlans sets the fleet's limit.
func (c *Coordinator) LimitPlans(ctx context.Context, limit api.PlanLimit) (api.PlanLimit, error) {
	return asLeader(c, func(l *lead) (api.PlanLimit, error) { return l.plans.LimitPlans(ctx, limit) })
}

// Label changes labels of hosts and workloads in one entry of the record.
func (c *Coordinator) Label(ctx context.Context, req api.LabelRequest) error {
	return doAsLeader(c, func(l *lead) error { return l.plans.Label(ctx, req) })
}

// ScheduleDrill puts a plan into the record that drills at each tick.
func (c *Coordinator) ScheduleDrill(ctx context.Context, name, cron string, req api.DrillRequest) (api.Plan, error) {
	return asLeader(c, func(l *lead) (api.Plan, error) { return l.plans.ScheduleDrill(ctx, name, cron, req) })
}

// Plans returns all plans, sorted by name.
func (c *Coordinator) Plans(ctx context.Context) ([]api.Plan, error) {
	return asLeader(c, func(l *lead) ([]api.Plan, error) { return l.plans.Plans(ctx) })
}

// Plan returns the named plan.
func (c *Coordinator) Plan(ctx context.Context, name string) (api.Plan, error) {
	return asLeader(c, func(l *lead) (api.Plan, error) { return l.plans.Plan(ctx, name) })
}

// WatchPlan calls f with every change of a plan until it has ended.
func (c *Coordinator) WatchPlan(ctx context.Context, name string, f func(api.Plan) error) error {
	return doAsLeader(c, func(l *lead) error { return l.plans.WatchPlan(ctx, name, f) })
}

// Apply puts a plan into the record; the plan loop begins it.
func (c *Coordinator) Apply(ctx context.Context, spec api.PlanSpec) (api.Plan, error) {
	return asLeader(c, func(l *lead) (api.Plan, error) { return l.plans.Apply(ctx, spec) })
}

// SteerPlan pauses, resumes or cancels a plan.
func (c *Coordinator) SteerPlan(ctx context.Context, name string, to api.PlanState) (api.Plan, error) {
	return asLeader(c, func(l *lead) (api.Plan, error) { return l.plans.SteerPlan(ctx, name, to) })
}

// Shutdown starts or cancels a drain of the calling host and returns the plan's name.
func (c *Coordinator) Shutdown(ctx context.Context, step api.ShutdownStep) (string, error) {
	return asLeader(c, func(l *lead) (string, error) { return l.plans.Shutdown(ctx, step) })
}

// Maintain checks that every host could be maintained, and records the maintenance.
func (c *Coordinator) Maintain(ctx context.Context, spec api.MaintenanceSpec, dryRun bool) (api.Maintenance, error) {
	return asLeader(c, func(l *lead) (api.Maintenance, error) { return l.maintenances.Maintain(ctx, spec, dryRun) })
}

// SteerMaintenance pauses, resumes or cancels a maintenance, and the plan that it has under way.
func (c *Coordinator) SteerMaintenance(ctx context.Context, name string, how api.Steering) (api.Maintenance, error) {
	return asLeader(c, func(l *lead) (api.Maintenance, error) { return l.maintenances.SteerMaintenance(ctx, name, how) })
}

// Maintenances lists the maintenances with what each waits for.
func (c *Coordinator) Maintenances(ctx context.Context) ([]api.Maintenance, error) {
	return asLeader(c, func(l *lead) ([]api.Maintenance, error) { return l.maintenances.Maintenances(ctx) })
}

// WatchMaintenance calls f with every change of a maintenance until it has ended.
func (c *Coordinator) WatchMaintenance(ctx context.Context, name string, f func(api.Maintenance) error) error {
	return doAsLeader(c, func(l *lead) error { return l.maintenances.WatchMaintenance(ctx, name, f) })
}

// CheckStop reports what would be lost if the hosts were switched off now.
func (c *Coordinator) CheckStop(ctx context.Context, req api.StopCheck) (api.StopReport, error) {
	return asLeader(c, func(l *lead) (api.StopReport, error) { return l.maintenances.CheckStop(ctx, req) })
}

// Explain collects the reasons of one subject, and of the subjects that it waits for.
func (c *Coordinator) Explain(ctx context.Context, name string) (api.Explanation, error) {
	return asLeader(c, func(l *lead) (api.Explanation, error) { return l.health.Explain(ctx, name) })
}

// Mute mutes the problems that a code has now, or ends its mute.
func (c *Coordinator) Mute(ctx context.Context, req api.MuteRequest) (api.Health, error) {
	return asLeader(c, func(l *lead) (api.Health, error) { return l.health.Mute(ctx, req) })
}

// Overview returns the rows that a query asks for.
func (c *Coordinator) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	if err := q.Check(); err != nil {
		return api.Overview{}, err
	}
	if l := c.lead.Load(); l != nil {
		return l.health.Overview(ctx, q)
	}
	return c.leaderlessOverview(ctx)
}

// Health returns all current problems.
func (c *Coordinator) Health(ctx context.Context) (api.Health, error) {
	if l := c.lead.Load(); l != nil {
		return l.health.Health(ctx)
	}
	o, err := c.leaderlessOverview(ctx)
	return o.Health, err
}

func (c *Coordinator) leaderlessOverview(ctx context.Context) (api.Overview, error) {
	status, err := c.Cluster(ctx)
	if err != nil || status.Leader != "" { // just elected: an empty fleet would look healthy
		return api.Overview{}, c.node.NoLeader()
	}
	return overview.Leaderless(status, time.Now().UTC()), nil
}
