package client

import (
	"context"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

var _ api.Services = (*Client)(nil)

// StartWorkload implements api.Services.
func (c *Client) StartWorkload(ctx context.Context, name string) (api.Workload, error) {
	return orUpgrade(c.services().StartWorkload(ctx, name))
}

// RestartWorkload implements api.Services.
func (c *Client) RestartWorkload(ctx context.Context, name string, grace time.Duration) (api.Workload, error) {
	return orUpgrade(c.services().RestartWorkload(ctx, name, grace))
}

// UpdateWorkload implements api.Services.
func (c *Client) UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (api.Updated, error) {
	return orUpgrade(c.services().UpdateWorkload(ctx, name, req))
}

// Release implements api.Services.
func (c *Client) Release(ctx context.Context, name string) (api.Removal, error) {
	return orUpgrade(c.services().Release(ctx, name))
}

// Rearm implements api.Services.
func (c *Client) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return orUpgrade(c.services().Rearm(ctx, c.HostName(ctx, host), req))
}

// Examine implements api.Services.
func (c *Client) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	req.Host, req.Target = c.HostName(ctx, req.Host), c.HostName(ctx, req.Target)
	return orUpgrade(c.services().Examine(ctx, req))
}

func (c *Client) services() api.Services { return api.ServicesOf(c.Coordinator) }

// orUpgrade rewords an older coordinator's answer to a call that it lacks, whose kind would say that the workload is
// missing. Only the text tells the two apart.
func orUpgrade[T any](v T, err error) (T, error) {
	if err != nil && KindOf(err) == NotFound && strings.Contains(err.Error(), "this coordinator has no POST /") {
		err = errs.New(Unavailable, "a coordinator runs an older release: %w", err).
			WithNext("upgrade drover on all coordinators; drover status lists them")
	}
	return v, err
}
