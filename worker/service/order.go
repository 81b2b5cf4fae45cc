package service

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/records"
	"drover/worker/resources"
)

// The code in order*.go carries out what an operator orders for a workload that stays on its host: start, stop, continue,
// restart, update, release and remove. Start with start.go.

// Executor carries out orders. Each method takes the workload's lock itself.
type Executor struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Services *managerController
	Follower *Follower
	Outputs  *Outputs
	Dumper   *Dumper

	// StopLimit is how long a program may take to end, 0 for the default of package stops.
	StopLimit time.Duration

	endings  Table[atomic.Int64] // counts the orders to end a workload's tree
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
