package coordinator

import (
	"context"
	"io"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/recoverykey"
)

var _ api.Disasters = service{}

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
