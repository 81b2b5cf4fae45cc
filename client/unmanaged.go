package client

import (
	"context"

	"drover/coordinator/api"
)

var _ api.Discoverer = (*Client)(nil)

// Unmanaged implements api.Discoverer.
func (c *Client) Unmanaged(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	q.Hosts = c.spelt(ctx, q.Hosts)
	return orUpgrade(api.DiscovererOf(c.Coordinator).Unmanaged(ctx, q))
}

// Discover implements api.Discoverer.
func (c *Client) Discover(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	q.Hosts = c.spelt(ctx, q.Hosts)
	return orUpgrade(api.DiscovererOf(c.Coordinator).Discover(ctx, q))
}

// UnmanagedRules implements api.Discoverer.
func (c *Client) UnmanagedRules(ctx context.Context) (api.UnmanagedRules, error) {
	return orUpgrade(api.DiscovererOf(c.Coordinator).UnmanagedRules(ctx))
}

// ChangeUnmanaged implements api.Discoverer.
func (c *Client) ChangeUnmanaged(ctx context.Context, change api.UnmanagedChange) (api.UnmanagedRules, error) {
	change.Hosts = c.spelt(ctx, change.Hosts)
	return orUpgrade(api.DiscovererOf(c.Coordinator).ChangeUnmanaged(ctx, change))
}

// spelt returns hosts as the cluster spells them.
func (c *Client) spelt(ctx context.Context, hosts []string) (names []string) {
	for _, host := range hosts {
		names = append(names, c.HostName(ctx, host))
	}
	return names
}
