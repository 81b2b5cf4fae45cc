// Package orders carries out what an operator orders for a workload that stays on its host: start, stop, continue,
// restart, update, release and remove. Start with start.go.
package orders

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/workloads/dumps"
	"drover/worker/internal/workloads/follow"
	"drover/worker/internal/workloads/registry"
	"drover/worker/internal/workloads/services"
	"drover/worker/internal/workloads/traffic"
)

// Executor carries out orders. Each method takes the workload's lock itself.
type Executor struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *registry.Registry
	Services *services.managerController
	Follower *follow.Follower
	Outputs  *traffic.Outputs
	Dumper   *dumps.Dumper

	// StopLimit is how long a program may take to end, 0 for the default of package stops.
	StopLimit time.Duration

	endings  registry.Table[atomic.Int64] // counts the orders to end a workload's tree
	restarts singleflight.Group
}

// mayOwn refuses an order unless it is up to date, this host owns the workload, and no move or start is under way. what
// names the order in the error.
func mayOwn(r records.Record, epoch migration.Epoch, what string) error {
	if err := r.NotOlder(epoch); err != nil {
		return err
	}
	if !r.Listed() || r.State == workload.Fenced {
		return errs.New(errs.Conflict, "cannot %s service %s: it is %s on this host", what, r.Spec.Name, r.State).
			WithNext("drover show %s", r.Spec.Name)
	}
	return r.MayChange(what)
}
