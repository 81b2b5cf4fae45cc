// Package health answers what is wrong and why: the overview, the problems, their mutes, and the explanation of one
// subject. It owns the snapshots that views share. Start with Health.
//
// The files decide*.go are pure. They make the short rows and totals of views, and grade the reasons that other packages
// give. Start there with decide_fleet.go, then decide_severity.go.
package health

import (
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/maintenances"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/plans"
	"drover/coordinator/record"
	"drover/coordinator/status"
)

// Health surveys the cluster for a leader.
type Health struct {
	node         *node.Node
	members      *members.Members
	fleet        *fleet.Fleet
	status       *status.Status
	plans        *plans.Plans
	maintenances *maintenances.Maintenances

	// Reporters add to the cluster's status. Set them before the first call.
	Reporters []func(*api.ClusterStatus)

	lastCluster reused[api.ClusterStatus]
	lastFleet   reused[*Fleet]
}

// New returns the Health for a new leadership term.
func New(
	n *node.Node, mb *members.Members, f *fleet.Fleet, v *status.Status, ps *plans.Plans, ms *maintenances.Maintenances,
) *Health {
	return &Health{node: n, members: mb, fleet: f, status: v, plans: ps, maintenances: ms}
}

// Cluster returns the coordinators, with the reasons that only the leader knows.
func (hl *Health) Cluster(ctx context.Context) (api.ClusterStatus, error) {
	out := hl.members.Status(ctx, hl.fleet.LastFacts)
	out.Reasons = append(out.Reasons, hl.status.FleetReasons(time.Now())...)
	for _, report := range hl.Reporters {
		report(&out)
	}
	return out, nil
}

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
	least  atomic.Int64 // see ReuseAtLeast
}

type expiring[T any] struct {
	value T
	until time.Time
	age   uint64
}

// get returns the cached value, and recomputes it if it has expired or was cached under a different age. age is a
// counter that invalidates the cache, not a duration; see status.Status.Age.
func (r *reused[T]) get(age uint64, compute func() T) T {
	if last := r.last.Load(); last != nil && last.age == age && time.Now().Before(last.until) {
		return last.value
	}
	v, _, _ := r.flight.Do(strconv.FormatUint(age, 10), func() (any, error) {
		began := time.Now()
		v := compute()
		reuse := max(min(reuseFactor*time.Since(began), maxReuse), time.Duration(r.least.Load()))
		r.last.Store(&expiring[T]{v, time.Now().Add(reuse), age})
		return v, nil
	})
	return v.(T)
}

// ReuseAtLeast caches snapshots of the fleet for at least d. It is for tests with a fake clock, where computing a
// snapshot takes no time.
func (hl *Health) ReuseAtLeast(d time.Duration) { hl.lastFleet.least.Store(int64(d)) }

// Overview returns the rows that a query asks for.
func (hl *Health) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	cluster, fleet, err := hl.survey()
	if err != nil {
		return api.Overview{}, err
	}
	o := fleet.Overview(cluster, hl.mutes(), q)
	o.Caller = node.By(ctx)
	return o, nil
}

// Health returns all current problems.
func (hl *Health) Health(ctx context.Context) (api.Health, error) {
	cluster, fleet, err := hl.survey()
	if err != nil {
		return api.Health{}, err
	}
	return fleet.Health(cluster, hl.mutes()), nil
}

// survey returns the coordinators and the fleet as they were a moment ago.
func (hl *Health) survey() (api.ClusterStatus, *Fleet, error) {
	cluster := hl.lastCluster.get(hl.status.Age(), func() api.ClusterStatus {
		status, _ := hl.Cluster(hl.fleet.Lead) // never fails
		return status
	})
	fleet := hl.lastFleet.get(hl.status.Age(), hl.surveyFleet)
	if hl.fleet.Lead.Err() != nil {
		return cluster, nil, hl.node.NoLeader()
	}
	return cluster, fleet, nil
}

func (hl *Health) surveyFleet() *Fleet {
	now, drills := time.Now(), hl.status.FailedDrills()
	s := Source{
		Now: now.UTC(), Record: hl.node.View(), Migration: hl.status.MigrationNow, Silences: hl.fleet.Silences(),
		Host:     func(h record.Host) api.Host { return hl.status.HostShown(h, now) },
		Workload: func(w record.Workload) api.Workload { return hl.status.WorkloadShown(w, drills, now) },
		Plan:     func(p api.Plan) api.Plan { return hl.plans.PlanNow(p) },
	}
	// Both calls fail only after the leadership has ended, which survey checks.
	s.Maintenances, _ = hl.maintenances.Maintenances(hl.fleet.Lead)
	if len(s.Record.Groups) > 0 {
		s.Groups, _ = hl.status.Groups(hl.fleet.Lead)
	}
	return newFleet(s)
}
