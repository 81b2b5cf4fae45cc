package coordinator

import (
	"context"

	"drover/coordinator/api"
)

var _ api.Discoverer = service{}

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
