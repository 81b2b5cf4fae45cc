// Package workloads keeps the API of release ef5b2146 on top of worker/internal/workloads.
//
// Deprecated: drover no longer uses this path.
package workloads

import (
	"context"

	"drover/worker/internal/released"
)

// These types are declared in worker/internal/released, because worker/agent needs them too.
type (
	// Config holds a Host's directories and dependencies.
	Config = released.WorkloadsConfig
	// Host manages this host's workloads. It is safe for concurrent use; changes to one workload are serialised.
	Host = released.WorkloadsHost
	// Tracking makes a tracker of a tree's memory.
	Tracking = released.Tracking
)

// Open loads the records, reconnects to the keepers and reconciles what happened to the trees while no worker ran.
func Open(ctx context.Context, cfg Config) (*Host, error) {
	return released.OpenWorkloadsHost(ctx, cfg)
}
