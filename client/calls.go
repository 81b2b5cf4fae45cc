package client

import (
	"context"
	"io"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// Calls returns the whole API of the current coordinator. Use it for calls that Client has no method for. Otherwise
// prefer the method, which also resolves host names (see HostName) and advises an upgrade if the coordinator is too old.
func (c *Client) Calls() api.Calls { return api.CallsOf(c.Coordinator) }

// StartWorkload calls [api.Calls.StartWorkload].
func (c *Client) StartWorkload(ctx context.Context, name string) (api.Workload, error) {
	return orUpgrade(c.Calls().StartWorkload(ctx, name))
}

// RestartWorkload calls [api.Calls.RestartWorkload].
func (c *Client) RestartWorkload(ctx context.Context, name string, grace time.Duration) (api.Workload, error) {
	return orUpgrade(c.Calls().RestartWorkload(ctx, name, grace))
}

// UpdateWorkload calls [api.Calls.UpdateWorkload].
func (c *Client) UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (api.Updated, error) {
	return orUpgrade(c.Calls().UpdateWorkload(ctx, name, req))
}

// Release calls [api.Calls.Release].
func (c *Client) Release(ctx context.Context, name string) (api.Removal, error) {
	return orUpgrade(c.Calls().Release(ctx, name))
}

// Rearm calls [api.Calls.Rearm].
func (c *Client) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return orUpgrade(c.Calls().Rearm(ctx, c.HostName(ctx, host), req))
}

// Examine calls [api.Calls.Examine].
func (c *Client) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	req.Host, req.Target = c.HostName(ctx, req.Host), c.HostName(ctx, req.Target)
	return orUpgrade(c.Calls().Examine(ctx, req))
}

// SetRecoveryKey calls [api.Calls.SetRecoveryKey].
func (c *Client) SetRecoveryKey(ctx context.Context, req api.RecoveryKeyRequest) error {
	_, err := orUpgrade(0, c.Calls().SetRecoveryKey(ctx, req))
	return err
}

// RotatePointKeys calls [api.Calls.RotatePointKeys].
func (c *Client) RotatePointKeys(ctx context.Context, workloads []string) ([]string, error) {
	return orUpgrade(c.Calls().RotatePointKeys(ctx, workloads))
}

// Backup calls [api.Calls.Backup].
func (c *Client) Backup(ctx context.Context, w io.Writer) error {
	_, err := orUpgrade(0, c.Calls().Backup(ctx, w))
	return err
}

// ScheduleBackups calls [api.Calls.ScheduleBackups].
func (c *Client) ScheduleBackups(ctx context.Context, s api.BackupSchedule) (api.Backups, error) {
	s.To = c.eachHostName(ctx, s.To)
	return orUpgrade(c.Calls().ScheduleBackups(ctx, s))
}

// Unknown calls [api.Calls.Unknown].
func (c *Client) Unknown(ctx context.Context) ([]api.Unknown, error) {
	return orUpgrade(c.Calls().Unknown(ctx))
}

// WrappedKeys calls [api.Calls.WrappedKeys].
func (c *Client) WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error) {
	return orUpgrade(c.Calls().WrappedKeys(ctx, name))
}

// TakeOver calls [api.Calls.TakeOver].
func (c *Client) TakeOver(ctx context.Context, name string, req api.TakeOverRequest) (api.TakenOver, error) {
	req.Off = c.eachHostName(ctx, req.Off)
	return orUpgrade(c.Calls().TakeOver(ctx, name, req))
}

// OffsitePoints calls [api.Calls.OffsitePoints].
func (c *Client) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	return orUpgrade(c.Calls().OffsitePoints(ctx, name, from))
}

// FetchPoint calls [api.Calls.FetchPoint].
func (c *Client) FetchPoint(ctx context.Context, name string, req api.FetchRequest, progress func(api.Fetching) error) error {
	req.To = c.HostName(ctx, req.To)
	_, err := orUpgrade(0, c.Calls().FetchPoint(ctx, name, req, progress))
	return err
}

// VerifyOffsite calls [api.Calls.VerifyOffsite].
func (c *Client) VerifyOffsite(ctx context.Context, name string, progress func(api.VerifyingOffsite) error) error {
	_, err := orUpgrade(0, c.Calls().VerifyOffsite(ctx, name, progress))
	return err
}

// PointFiles calls [api.Calls.PointFiles].
func (c *Client) PointFiles(ctx context.Context, name string, req api.FilesRequest, send func(api.FilesPiece) error) error {
	_, err := orUpgrade(0, c.Calls().PointFiles(ctx, name, req, send))
	return err
}

// VerifyPoints calls [api.Calls.VerifyPoints].
func (c *Client) VerifyPoints(ctx context.Context, name string) (api.Verified, error) {
	return orUpgrade(c.Calls().VerifyPoints(ctx, name))
}

// Unmanaged calls [api.Calls.Unmanaged].
func (c *Client) Unmanaged(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	q.Hosts = c.eachHostName(ctx, q.Hosts)
	return orUpgrade(c.Calls().Unmanaged(ctx, q))
}

// Discover calls [api.Calls.Discover].
func (c *Client) Discover(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	q.Hosts = c.eachHostName(ctx, q.Hosts)
	return orUpgrade(c.Calls().Discover(ctx, q))
}

// UnmanagedRules calls [api.Calls.UnmanagedRules].
func (c *Client) UnmanagedRules(ctx context.Context) (api.UnmanagedRules, error) {
	return orUpgrade(c.Calls().UnmanagedRules(ctx))
}

// ChangeUnmanaged calls [api.Calls.ChangeUnmanaged].
func (c *Client) ChangeUnmanaged(ctx context.Context, change api.UnmanagedChange) (api.UnmanagedRules, error) {
	change.Hosts = c.eachHostName(ctx, change.Hosts)
	return orUpgrade(c.Calls().ChangeUnmanaged(ctx, change))
}

// Networks calls [api.Calls.Networks].
func (c *Client) Networks(ctx context.Context) ([]api.Network, error) {
	return orUpgrade(c.Calls().Networks(ctx))
}

// AddNetwork calls [api.Calls.AddNetwork].
func (c *Client) AddNetwork(ctx context.Context, n routes.Network) (api.Network, error) {
	return orUpgrade(c.Calls().AddNetwork(ctx, n))
}

// RemoveNetwork calls [api.Calls.RemoveNetwork].
func (c *Client) RemoveNetwork(ctx context.Context, name string) error {
	_, err := orUpgrade(rpc.None{}, c.Calls().RemoveNetwork(ctx, name))
	return err
}

// Passing calls [api.Calls.Passing].
func (c *Client) Passing(ctx context.Context, host string) ([]routes.Transit, error) {
	return orUpgrade(c.Calls().Passing(ctx, c.HostName(ctx, host)))
}

// CutPassing calls [api.Calls.CutPassing].
func (c *Client) CutPassing(ctx context.Context, host string) ([]routes.Transit, error) {
	return orUpgrade(c.Calls().CutPassing(ctx, c.HostName(ctx, host)))
}

// orUpgrade advises an upgrade if an older coordinator lacks a POST call. Such a coordinator answers NotFound, which
// looks like a missing workload; only the text differs. A GET call keeps NotFound, as in earlier releases.
func orUpgrade[T any](v T, err error) (T, error) {
	if err != nil && KindOf(err) == NotFound && strings.Contains(err.Error(), "this coordinator has no POST /") {
		err = errs.New(Unavailable, "a coordinator runs an older release: %w", err).
			WithNext("upgrade drover on all coordinators; drover status lists them")
	}
	return v, err
}
