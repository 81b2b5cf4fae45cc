package coordinator

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/internal/base"
	workerapi "drover/worker/api"
)

// RecoverSite begins the recovery of a site unless it is under way, and follows it.
func (c *Coordinator) RecoverSite(ctx context.Context, req api.SiteRequest, f func(api.SiteResult) error) error {
	return doAsLeader(c, func(l *lead) error { return l.sites.RecoverSite(ctx, req, f) })
}

// StopSite ends the recovery of a site.
func (c *Coordinator) StopSite(ctx context.Context, req api.SiteRequest) error {
	return doAsLeader(c, func(l *lead) error { return l.sites.StopSite(ctx, req) })
}

// siteCalls makes the calls of a site's recovery in the leader, as long as the person who began it may make them.
type siteCalls struct{ *Coordinator }

func (c siteCalls) Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	if err := base.StillEntitled(c.node, base.By(ctx), api.NeedOperator); err != nil {
		return api.Recovered{}, err
	}
	return asLeader(c.Coordinator, func(l *lead) (api.Recovered, error) {
		defer l.status.Invalidate()
		return l.recovery.Recover(ctx, name, o)
	})
}

func (c siteCalls) Probe(ctx context.Context, name string, p api.Probing) (workerapi.ProbeReport, error) {
	if err := base.StillEntitled(c.node, base.By(ctx), api.NeedOperator); err != nil {
		return workerapi.ProbeReport{}, err
	}
	return c.Coordinator.Probe(ctx, name, p)
}
