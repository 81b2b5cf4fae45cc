package client

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/model/routes"
	"drover/internal/rpc"
)

var _ api.Networker = (*Client)(nil)

// Networks implements api.Networker.
func (c *Client) Networks(ctx context.Context) ([]api.Network, error) {
	return orUpgrade(api.NetworkerOf(c.Coordinator).Networks(ctx))
}

// AddNetwork implements api.Networker.
func (c *Client) AddNetwork(ctx context.Context, n routes.Network) (api.Network, error) {
	return orUpgrade(api.NetworkerOf(c.Coordinator).AddNetwork(ctx, n))
}

// RemoveNetwork implements api.Networker.
func (c *Client) RemoveNetwork(ctx context.Context, name string) error {
	_, err := orUpgrade(rpc.None{}, api.NetworkerOf(c.Coordinator).RemoveNetwork(ctx, name))
	return err
}

// Passing implements api.Networker.
func (c *Client) Passing(ctx context.Context, host string) ([]routes.Passing, error) {
	return orUpgrade(api.NetworkerOf(c.Coordinator).Passing(ctx, c.HostName(ctx, host)))
}

// CutPassing implements api.Networker.
func (c *Client) CutPassing(ctx context.Context, host string) ([]routes.Passing, error) {
	return orUpgrade(api.NetworkerOf(c.Coordinator).CutPassing(ctx, c.HostName(ctx, host)))
}
