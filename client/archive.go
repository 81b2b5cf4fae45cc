package client

import (
	"context"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

var _ api.Archive = (*Client)(nil)

// OffsitePoints implements api.Archive.
func (c *Client) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	return orUpgrade(api.ArchiveOf(c.Coordinator).OffsitePoints(ctx, name, from))
}

// FetchPoint implements api.Archive.
func (c *Client) FetchPoint(ctx context.Context, name string, req api.FetchRequest, progress func(api.Fetching) error) error {
	req.To = c.HostName(ctx, req.To)
	_, err := orUpgrade(0, api.ArchiveOf(c.Coordinator).FetchPoint(ctx, name, req, progress))
	return err
}

// VerifyOffsite implements api.Archive.
func (c *Client) VerifyOffsite(ctx context.Context, name string, progress func(api.VerifyingOffsite) error) error {
	_, err := orUpgrade(0, api.ArchiveOf(c.Coordinator).VerifyOffsite(ctx, name, progress))
	return err
}

// PointFiles implements api.Archive.
func (c *Client) PointFiles(ctx context.Context, name string, req api.FilesRequest, send func(api.FilesPiece) error) error {
	_, err := orUpgrade(0, api.ArchiveOf(c.Coordinator).PointFiles(ctx, name, req, send))
	return err
}
