package coordinator

import (
	"context"
	"io"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/routes"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// service implements api.Calls by handing each call to the part of the leader that answers it. New calls go in this
// file. Those in calls.go were released as methods of Coordinator, and service inherits them.
type service struct {
	rpc.Seal
	*Coordinator
}

var _ api.Calls = service{}

// Run starts a workload. It hides Coordinator.Run, which runs the daemon.
func (s service) Run(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Workload, error) {
		w, err := l.lifecycle.Start(ctx, req)
		if err == nil {
			w, err = l.projects.Join(ctx, w)
		}
		if err == nil && w.Spec.Network != "" { // its clients may try it at once, through any host
			l.networks.Await(ctx)
		}
		return w, err
	})
}

func (s service) StartWorkload(ctx context.Context, name string) (api.Workload, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Workload, error) { return l.lifecycle.StartAgain(ctx, name) })
}

func (s service) RestartWorkload(ctx context.Context, name string, grace time.Duration) (api.Workload, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Workload, error) { return l.lifecycle.Restart(ctx, name, grace) })
}

func (s service) UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (api.Updated, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Updated, error) {
		out, err := l.lifecycle.Update(ctx, name, req)
		if err == nil && out.Workload.Spec.Network != "" {
			l.networks.Await(ctx)
		}
		return out, err
	})
}

func (s service) Release(ctx context.Context, name string) (api.Removal, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Removal, error) { return l.lifecycle.Release(ctx, name) })
}

func (s service) HandBack(ctx context.Context, name string, req api.HandBackRequest) (api.HandedBack, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.HandedBack, error) { return l.lifecycle.HandBack(ctx, name, req) })
}

func (s service) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return asLeader(s.Coordinator, func(l *lead) (workerapi.Disarmed, error) { return l.lifecycle.Rearm(ctx, host, req) })
}

func (s service) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.DoctorReport, error) { return l.moves.DoctorUnadopted(ctx, req) })
}

func (s service) SetRecoveryKey(ctx context.Context, req api.RecoveryKeyRequest) error {
	return doAsLeader(s.Coordinator, func(*lead) error { return s.node.Record(ctx, record.RecoveryKeySet(req)) })
}

func (s service) RotatePointKeys(ctx context.Context, workloads []string) ([]string, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]string, error) { return l.protection.RotateKeys(ctx, workloads) })
}

func (s service) Backup(ctx context.Context, w io.Writer) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.backups.Write(ctx, w) })
}

func (s service) ScheduleBackups(ctx context.Context, schedule api.BackupSchedule) (api.Backups, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Backups, error) { return l.backups.Schedule(ctx, schedule) })
}

func (s service) Unknown(ctx context.Context) ([]api.Unknown, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]api.Unknown, error) { return l.takeover.Unknown(ctx) })
}

func (s service) WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]recoverykey.Wrapped, error) { return l.takeover.WrappedKeys(ctx, name) })
}

func (s service) TakeOver(ctx context.Context, name string, req api.TakeOverRequest) (api.TakenOver, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.TakenOver, error) { return l.takeover.TakeOver(ctx, name, req) })
}

func (s service) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]workerapi.OffsitePoint, error) { return l.archive.OffsitePoints(ctx, name, from) })
}

func (s service) FetchPoint(ctx context.Context, name string, req api.FetchRequest, progress func(api.Fetching) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.archive.FetchPoint(ctx, name, req, progress) })
}

func (s service) VerifyOffsite(ctx context.Context, name string, progress func(api.VerifyingOffsite) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.archive.VerifyOffsite(ctx, name, progress) })
}

func (s service) PointFiles(ctx context.Context, name string, req api.FilesRequest, send func(api.FilesPiece) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.archive.PointFiles(ctx, name, req, send) })
}

func (s service) VerifyPoints(ctx context.Context, name string) (api.Verified, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Verified, error) { return l.protection.Verify(ctx, name) })
}

func (s service) Prepare(ctx context.Context, host string, req api.PrepareRequest, send func(api.Preparation) error) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.preparation.Prepare(ctx, host, req, send) })
}

func (s service) Unmanaged(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]api.Unmanaged, error) { return l.discovery.Unmanaged(ctx, q) })
}

func (s service) Discover(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]api.Unmanaged, error) { return l.discovery.Discover(ctx, q) })
}

func (s service) UnmanagedRules(context.Context) (api.UnmanagedRules, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.UnmanagedRules, error) { return l.discovery.Rules(), nil })
}

func (s service) ChangeUnmanaged(ctx context.Context, change api.UnmanagedChange) (api.UnmanagedRules, error) {
	if change.Refuse != nil || len(change.Hosts) == 0 {
		if err := require(ctx, api.NeedAdmin, "change the cluster's rules for unmanaged services"); err != nil {
			return api.UnmanagedRules{}, err
		}
	}
	return asLeader(s.Coordinator, func(l *lead) (api.UnmanagedRules, error) { return l.discovery.Change(ctx, change) })
}

func (s service) Networks(ctx context.Context) ([]api.Network, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]api.Network, error) { return l.networks.List(ctx) })
}

func (s service) AddNetwork(ctx context.Context, n routes.Network) (api.Network, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Network, error) { return l.networks.Add(ctx, n) })
}

func (s service) RemoveNetwork(ctx context.Context, name string) error {
	return doAsLeader(s.Coordinator, func(l *lead) error { return l.networks.Remove(ctx, name) })
}

func (s service) Passing(ctx context.Context, host string) ([]routes.Transit, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]routes.Transit, error) { return l.networks.Transit(ctx, host) })
}

func (s service) CutPassing(ctx context.Context, host string) ([]routes.Transit, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]routes.Transit, error) { return l.networks.Cut(ctx, host) })
}
