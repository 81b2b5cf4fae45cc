package coordinator

import (
	"context"
	"io"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/discovery"
	"drover/coordinator/health"
	"drover/coordinator/maintenances"
	"drover/coordinator/members"
	"drover/coordinator/moves"
	"drover/coordinator/networks"
	"drover/coordinator/node"
	"drover/coordinator/operation"
	"drover/coordinator/plans"
	"drover/coordinator/protection"
	"drover/coordinator/rebuild"
	"drover/coordinator/record"
	"drover/coordinator/recovery"
	"drover/coordinator/services"
	"drover/coordinator/status"
	"drover/internal/model/lease"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// service is the leader's implementation of api.Calls, for one term. A call is answered by the method with its name in
// one of the embedded parts. service has a method of its own if the call takes several parts or has a check in rights.go,
// or if two parts have that name.
type service struct {
	rpc.Seal
	*lead
	node *node.Node
	own  api.Calls // Coordinator.API, which outlasts the term

	*recovery.Archive
	*rebuild.Backups
	*discovery.Discovery
	*drillsPart
	*healthPart
	*HeartbeatReceiver
	*HeartbeatRelay
	*services.Services
	*services.Inventories
	*maintenancesPart
	*members.Members
	*moves.Moves
	*networksPart
	*operation.Runner
	*plansPart
	*services.Preparer
	*protection.Protector
	*recovery.Recovery
	*status.Status
	*rebuild.Takeover
}

// Embedded under its own name, each of these would hide the call with that name.
type (
	drillsPart       = recovery.Drills
	healthPart       = health.Health
	maintenancesPart = maintenances.Maintenances
	networksPart     = networks.Networks
	plansPart        = plans.Plans
)

func newService(c *Coordinator, l *lead) api.Calls {
	return service{ // without keys, so that no part can be left out
		rpc.Seal{}, l, c.node, c.API(),
		l.archive, l.backups, l.discovery, l.drills, l.health, l.heartbeats, c.relay, l.lifecycle, l.local, l.maintenances, c.members,
		l.moves, l.networks, l.operations, l.plans, l.preparation, l.protection, l.recovery, l.status, l.takeover,
	}
}

func (s service) Run(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	w, err := s.Services.Start(ctx, req)
	if err == nil {
		w, err = s.projects.Join(ctx, w)
	}
	if err == nil && w.Spec.Network != "" { // its clients may try it at once, through any host
		s.networks.Await(ctx)
	}
	return w, err
}

func (s service) UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (api.Updated, error) {
	out, err := s.Services.Update(ctx, name, req)
	if err == nil && out.Workload.Spec.Network != "" {
		s.networks.Await(ctx)
	}
	return out, err
}

// Protect goes to the part that knows compose projects, and not straight to the Protector.
func (s service) Protect(ctx context.Context, name string, p api.Protection) (api.Workload, error) {
	return s.projects.Protect(ctx, name, p)
}

func (s service) Exec(ctx context.Context, name string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	return services.OpenExec(ctx, s.node, s.lead.fleet, name, req)
}

// RemoveHost returns when the other hosts have closed the tunnel to the removed one.
func (s service) RemoveHost(ctx context.Context, name string, o api.RemoveHostOptions) (api.HostRemoval, error) {
	removal, err := s.Services.RemoveHost(ctx, name, o)
	if err == nil {
		s.networks.Await(ctx)
	}
	return removal, err
}

func (s service) RemoveCoordinator(ctx context.Context, name string) (api.ClusterStatus, error) {
	return s.Members.RemoveCoordinator(ctx, name, s.own.Cluster)
}

func (s service) RotateKeys(ctx context.Context, step string, force bool) (api.ClusterStatus, error) {
	if err := s.Members.RotateKeys(ctx, s.lead.fleet.LastFacts, step, force); err != nil {
		return api.ClusterStatus{}, err
	}
	return s.own.Cluster(ctx)
}

func (s service) SetRecoveryKey(ctx context.Context, req api.RecoveryKeyRequest) error {
	return s.node.Record(ctx, record.RecoveryKeySet(req))
}

func (s service) UnmanagedRules(context.Context) (api.UnmanagedRules, error) {
	return s.discovery.Rules(), nil
}

// The names of the following calls also mean something else in another part.

func (s service) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	return s.Moves.DoctorUnadopted(ctx, req)
}

func (s service) Hosts(ctx context.Context) ([]api.Host, error) { return s.status.Hosts(ctx) }

func (s service) Join(ctx context.Context, req api.JoinRequest) (api.JoinReply, error) {
	return s.Members.Join(ctx, req)
}

func (s service) Leases(ctx context.Context, req lease.Request) (lease.Reply, error) {
	return s.recovery.Leases(ctx, req)
}

func (s service) Networks(ctx context.Context) ([]api.Network, error) { return s.networks.List(ctx) }

func (s service) Points(ctx context.Context, name string) (api.PointList, error) {
	return s.archive.Points(ctx, name)
}

// recoveryWorksWithin is how long a recovery waits for its workloads to be without faults. They may have started afresh.
const recoveryWorksWithin = 30 * time.Second

// Recover implements api.Calls. It also has the new host check that the workloads work.
func (s service) Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	out, err := s.Recovery.Recover(ctx, name, o)
	if err != nil {
		return out, err
	}
	until := time.Now().Add(recoveryWorksWithin)
	for _, member := range append([]string{name}, out.With...) {
		within := max(time.Until(until), time.Second)
		out.Faults = append(out.Faults, s.lead.fleet.ArrivalFaults(ctx, out.Workload.Owner, member, within)...)
	}
	return out, nil
}
