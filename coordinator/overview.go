package coordinator

import (
	"context"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"drover/coordinator/api"
	"drover/coordinator/overview"
	"drover/coordinator/record"
)

// A snapshot of the fleet is reused for reuseFactor times as long as it took to compute, and at most for maxReuse. So
// snapshots take 2 % of a core however many clients watch, and a small fleet's snapshot is always current.
const (
	reuseFactor = 50
	maxReuse    = 5 * time.Second
)

// reused caches an expensive value; see reuseFactor.
type reused[T any] struct {
	flight singleflight.Group
	last   atomic.Pointer[expiring[T]]
	age    atomic.Uint64 // raised by forget
}

type expiring[T any] struct {
	value T
	until time.Time
	age   uint64
}

func (r *reused[T]) get(compute func() T) T {
	age := r.age.Load()
	if last := r.last.Load(); last != nil && last.age == age && time.Now().Before(last.until) {
		return last.value
	}
	v, _, _ := r.flight.Do(strconv.FormatUint(age, 10), func() (any, error) {
		began := time.Now()
		v := compute()
		r.last.Store(&expiring[T]{v, time.Now().Add(min(reuseFactor*time.Since(began), maxReuse)), age})
		return v, nil
	})
	return v.(T)
}

// forget makes the next caller compute the value again, even if it is just being computed.
func (r *reused[T]) forget() { r.age.Add(1) }

// watching is what a leader keeps for views.
type watching struct {
	cluster  reused[api.ClusterStatus]
	fleet    reused[*overview.Fleet]
	refusals refusals
}

// forget drops the snapshots, so that what a command has reported is in the next one.
func (w *watching) forget() {
	w.cluster.forget()
	w.fleet.forget()
}

// mayChange reports whether a request may change what the snapshots show.
func mayChange(r *http.Request) bool {
	return r.Method != http.MethodGet && r.URL.Path != "/v1/overview"
}

// answeredWithoutLeader reports whether a coordinator answers a path by itself while nobody leads.
func answeredWithoutLeader(path string) bool {
	return path == "/v1/cluster" || path == "/v1/overview" || path == "/v1/health"
}

// Overview returns the rows that a query asks for.
func (c *Coordinator) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	if err := q.Check(); err != nil {
		return api.Overview{}, err
	}
	l := c.lead.Load()
	if l == nil {
		return c.leaderlessOverview(ctx)
	}
	cluster, fleet, err := c.survey(l)
	if err != nil {
		return api.Overview{}, err
	}
	return fleet.Overview(cluster, c.mutes(), q), nil
}

// Health returns all current problems.
func (c *Coordinator) Health(ctx context.Context) (api.Health, error) {
	l := c.lead.Load()
	if l == nil {
		o, err := c.leaderlessOverview(ctx)
		return o.Health, err
	}
	cluster, fleet, err := c.survey(l)
	if err != nil {
		return api.Health{}, err
	}
	return fleet.Health(cluster, c.mutes()), nil
}

func (c *Coordinator) leaderlessOverview(ctx context.Context) (api.Overview, error) {
	status, err := c.Cluster(ctx)
	if err != nil || status.Leader != "" { // just elected: an empty fleet would look healthy
		return api.Overview{}, c.noLeader()
	}
	return overview.Leaderless(status, time.Now().UTC()), nil
}

// survey returns the coordinators and the fleet as they were a moment ago.
func (c *Coordinator) survey(l *lead) (api.ClusterStatus, *overview.Fleet, error) {
	cluster := l.watching.cluster.get(func() api.ClusterStatus {
		status, _ := c.Cluster(l.ctx) // never fails
		return status
	})
	fleet := l.watching.fleet.get(func() *overview.Fleet { return c.surveyFleet(l) })
	if l.ctx.Err() != nil {
		return cluster, nil, c.noLeader()
	}
	return cluster, fleet, nil
}

func (c *Coordinator) surveyFleet(l *lead) *overview.Fleet {
	now, drills := time.Now(), c.failedDrills()
	s := overview.Source{
		Now: now.UTC(), Record: c.node.View(), Migration: l.migrationNow,
		Host:     func(h record.Host) api.Host { return c.hostShown(l, h, now) },
		Workload: func(w record.Workload) api.Workload { return l.workloadShown(w, drills, now) },
		Plan:     func(p api.Plan) api.Plan { return c.planNow(l, p) },
	}
	// Both fail only once the lead is over, which survey checks.
	s.Maintenances, _ = c.Maintenances(l.ctx)
	if len(s.Record.Groups) > 0 {
		s.Groups, _ = c.Groups(l.ctx)
	}
	return overview.New(s)
}
