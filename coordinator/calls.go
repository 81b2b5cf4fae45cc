package coordinator

import (
	"context"
	"errors"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/health"
	"drover/internal/errs"
	rpccall "drover/internal/rpc/call"
)

// asLeader makes a call on the leader's service. It returns errs.Unavailable if this coordinator does not lead, or if the
// end of its lead cancels the call.
func (c *Coordinator) asLeader(ctx context.Context, asked rpccall.Call[api.Calls]) error {
	l := c.lead.Load()
	if l == nil {
		return c.node.NoLeader()
	}
	err := asked.On(ctx, l.calls)
	if errors.Is(err, context.Canceled) && l.fleet.Lead.Err() != nil {
		return errs.New(errs.Unavailable, "coordinator %s stopped leading meanwhile: %w", c.cfg.Name, err).
			WithNext("it may be done in part: repeat the command")
	}
	return err
}

// anyCoordinator adds the calls that a coordinator also answers while it does not lead.
type anyCoordinator struct {
	api.Calls // the leader's
	c         *Coordinator
}

func (a anyCoordinator) Pulse(ctx context.Context, p api.Pulse) (api.PulseReply, error) {
	return a.c.relay.Pulse(ctx, p)
}

func (a anyCoordinator) Cluster(ctx context.Context) (api.ClusterStatus, error) {
	if l := a.c.lead.Load(); l != nil {
		return l.calls.Cluster(ctx)
	}
	return a.c.members.Status(ctx, nil), nil
}

func (a anyCoordinator) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	if err := q.Check(); err != nil {
		return api.Overview{}, err
	}
	if l := a.c.lead.Load(); l != nil {
		return l.calls.Overview(ctx, q)
	}
	return a.leaderlessOverview(ctx)
}

func (a anyCoordinator) Health(ctx context.Context) (api.Health, error) {
	if l := a.c.lead.Load(); l != nil {
		return l.calls.Health(ctx)
	}
	o, err := a.leaderlessOverview(ctx)
	return o.Health, err
}

func (a anyCoordinator) leaderlessOverview(ctx context.Context) (api.Overview, error) {
	status, err := a.Cluster(ctx)
	if err != nil || status.Leader != "" { // just elected: an empty fleet would look healthy
		return api.Overview{}, a.c.node.NoLeader()
	}
	return health.Leaderless(status, time.Now().UTC()), nil
}
