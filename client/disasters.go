package client

import (
	"context"
	"io"

	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
)

var _ api.Disasters = (*Client)(nil)

// SetRecoveryKey implements api.Disasters.
func (c *Client) SetRecoveryKey(ctx context.Context, req api.RecoveryKeyRequest) error {
	_, err := orUpgrade(0, c.disasters().SetRecoveryKey(ctx, req))
	return err
}

// RotatePointKeys implements api.Disasters.
func (c *Client) RotatePointKeys(ctx context.Context, workloads []string) ([]string, error) {
	return orUpgrade(c.disasters().RotatePointKeys(ctx, workloads))
}

// Backup implements api.Disasters.
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	_, err := orUpgrade(0, c.disasters().Backup(ctx, w))
	return err
}

// ScheduleBackups implements api.Disasters.
func (c *Client) ScheduleBackups(ctx context.Context, s api.BackupSchedule) (api.Backups, error) {
	s.To = c.eachHostName(ctx, s.To)
	return orUpgrade(c.disasters().ScheduleBackups(ctx, s))
}

// Unknown implements api.Disasters.
func (c *Client) Unknown(ctx context.Context) ([]api.Unknown, error) {
	return orUpgrade(c.disasters().Unknown(ctx))
}

// WrappedKeys implements api.Disasters.
func (c *Client) WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error) {
	return orUpgrade(c.disasters().WrappedKeys(ctx, name))
}

// TakeOver implements api.Disasters.
func (c *Client) TakeOver(ctx context.Context, name string, req api.TakeOverRequest) (api.TakenOver, error) {
	req.Off = c.eachHostName(ctx, req.Off)
	return orUpgrade(c.disasters().TakeOver(ctx, name, req))
}

func (c *Client) disasters() api.Disasters { return api.DisastersOf(c.Coordinator) }
