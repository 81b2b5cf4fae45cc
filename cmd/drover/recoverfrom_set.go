package main

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
	workerapi "drover/worker/api"
)

// offsiteSet is a set as the points of a lost cluster describe it.
type offsiteSet struct {
	members []string
	missing []string // members without a point
	labels  map[string]string
}

// findSet returns the set of the workload with that name, or else the set with that name.
func (f *fromFlags) findSet(ctx context.Context, c *cluster, name string, at time.Time) (set offsiteSet, err error) {
	points, err := c.OffsitePoints(ctx, name, f.target)
	if err == nil && len(points) == 0 {
		points, err = c.OffsitePoints(ctx, "", f.target)
	}
	var opened recoverykey.Contents
	points = newestFirst(points, at)
	i := slices.IndexFunc(points, func(p workerapi.OffsitePoint) bool {
		var locked error
		opened, locked = f.key.Unwrap(p.Workload, p.Wrapped)
		return locked == nil && (p.Workload == name || opened.Labels[api.SetLabel] == name)
	})
	if err != nil || i < 0 || len(opened.Labels) == 0 {
		return set, err
	}
	set.members, set.labels = []string{points[i].Workload}, opened.Labels
	for _, member := range points[i].With {
		switch its, err := c.OffsitePoints(ctx, member, f.target); {
		case err != nil:
			return set, err
		case len(newestFirst(its, at)) > 0:
			set.members = append(set.members, member)
		default:
			set.missing = append(set.missing, member)
		}
	}
	return set, nil
}

// newestFirst sorts points, and drops those after a time unless that is zero.
func newestFirst(points []workerapi.OffsitePoint, at time.Time) []workerapi.OffsitePoint {
	slices.SortStableFunc(points, func(p, q workerapi.OffsitePoint) int { return q.Time.Compare(p.Time) })
	return slices.DeleteFunc(points, func(p workerapi.OffsitePoint) bool { return !at.IsZero() && p.Time.After(at) })
}
