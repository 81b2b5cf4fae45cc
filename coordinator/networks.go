package coordinator

import (
	"context"

	"drover/coordinator/api"
	"drover/internal/model/routes"
	"drover/internal/rpc"
)

var _ api.Networker = service{}

func (s service) Networks(ctx context.Context) ([]api.Network, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]api.Network, error) { return l.networks.List(ctx) })
}

func (s service) AddNetwork(ctx context.Context, n routes.Network) (api.Network, error) {
	return asLeader(s.Coordinator, func(l *lead) (api.Network, error) { return l.networks.Add(ctx, n) })
}

func (s service) RemoveNetwork(ctx context.Context, name string) error {
	_, err := asLeader(s.Coordinator, func(l *lead) (rpc.None, error) { return rpc.None{}, l.networks.Remove(ctx, name) })
	return err
}

func (s service) Passing(ctx context.Context, host string) ([]routes.Passing, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]routes.Passing, error) { return l.networks.Passing(ctx, host) })
}

func (s service) CutPassing(ctx context.Context, host string) ([]routes.Passing, error) {
	return asLeader(s.Coordinator, func(l *lead) ([]routes.Passing, error) { return l.networks.Cut(ctx, host) })
}
