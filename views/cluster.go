// Package views holds the code shared by a cluster's long-running clients: the page (web), the exporter (metrics) and
// the notifier (notify). They use an operator's key and the coordinators' ordinary API, and only display the reasons
// that they get.
//
// Start with Cluster.
package views

import (
	"context"
	"time"

	"drover/client"
	"drover/coordinator/api"
)

// answerWithin bounds a snapshot. It is below Prometheus' default scrape timeout of 10 s.
const answerWithin = 8 * time.Second

// Cluster follows a cluster while its coordinators fail, join and change their leader. It is safe for concurrent use.
type Cluster struct{ *client.Finder }

// NewCluster returns the cluster of the coordinators at the addresses, of which there is at least one.
func NewCluster(addresses []string, reach func(address string) api.Coordinator) *Cluster {
	return &Cluster{client.NewFinder(addresses, reach)}
}

// Snapshot is the whole fleet at one time.
type Snapshot struct {
	api.Overview
	Drills []api.Drill // newest first
}

// Snapshot reads every row. While nobody leads, it has only the cluster and its health.
func (c *Cluster) Snapshot(ctx context.Context) (s Snapshot, err error) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	if s.Overview, err = c.Overview(ctx, api.OverviewQuery{Rows: api.AllRows}); err != nil || s.Cluster.Leader == "" {
		return s, err
	}
	s.Drills, err = c.Coordinator().Drills(ctx, "")
	return s, err
}
