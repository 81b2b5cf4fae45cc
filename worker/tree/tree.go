// Package tree defines the interfaces through which a migration's session uses a workload's process tree. Start with
// Host. It hands out a SourceTree on the source (source.go) and a Reservation on the target (reservation.go), and each
// of those has one part for each topic. worker/service implements them, and sessiontest models them.
package tree

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
)

// Host gives a session access to the workloads of this host.
type Host interface {
	// Acquire assigns a local workload's tree to a live move. Until the tree is returned, the workload is "migrating",
	// and any other migration, stop or checkpoint fails with errs.Conflict.
	Acquire(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error)
	// AcquireCold is Acquire for a cold move. It fails if this host could not start the workload again.
	AcquireCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error)
	// Reserve creates what a tree is restored into: keeper, cgroup, network namespace with the fenced address, root,
	// mounts and log files. A second call for the same migration returns the same reservation.
	//
	// common is nil unless the tree shares volumes with other members of its set. Reserve then waits for their calls.
	Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID, common *volumes.Common) (Reservation, error)
	// Find returns the tree or reservation that a migration had before this worker started, based on what the keeper
	// still holds. Either may be nil; if both are, the error is errs.NotFound.
	Find(ctx context.Context, id migration.ID) (SourceTree, Reservation, error)
	// Parts lists the source trees and the reservations of all migrations on this host.
	Parts(ctx context.Context) []Part
	// Vacate cleans up after a migration whose tree died in a reboot: it removes the tree's files and restores what
	// they replaced. Idempotent.
	Vacate(ctx context.Context, id migration.ID) error
	// Reclaimed records the epoch of a rollback whose tree died in a reboot, so that the next tree started here counts
	// as the workload's current one. It is called before Resign. Idempotent.
	Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error
	// Resign undoes SourceTree.Disarm for a rolled-back migration whose tree died in a reboot. Idempotent.
	Resign(ctx context.Context, id migration.ID) error
	// Remnants gives access to what is left of migrations whose tree has died on the target.
	Remnants() Remnants
}

// Part describes a migration's source tree or reservation on this host.
type Part struct {
	Migration migration.ID
	Role      migration.Role
	Epoch     migration.Epoch
	Spec      workload.Spec
	Frozen    bool // source: the tree is frozen
	Cold      bool // the move is cold; Frozen then says that the tree has ended
	Pid       int  // target: the restored tree's root, or 0
}

// These errors come from a Host that lacks a feature, such as a model.
var (
	ErrNotCold         = errs.New(errs.Refused, "this worker cannot move services cold")
	ErrNoCommonVolumes = errs.New(errs.Refused, "this host cannot move a volume that services have in common")
)
