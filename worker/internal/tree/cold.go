package tree

import (
	"context"
	"time"

	"drover/internal/model/migration"
)

// ColdHost is a Host that can lend a workload to a cold move.
type ColdHost interface {
	// LendCold is Lend, but fails if this host could not start the workload again. The result is a ColdSource.
	LendCold(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error)
}

// ColdSource is the SourceTree of a cold move. Its methods are idempotent, also across a crash.
type ColdSource interface {
	// Stop ends the program in its own way, waits until no process is left, and fences the address. Nothing starts it here
	// until Resume. It fails unless the program has ended cleanly within grace, for which 0 is a default, and never kills
	// its root.
	Stop(ctx context.Context, grace time.Duration) error
	// Resume takes the place of Return. If Stop was begun, it is completed, and a program that has ended is started again.
	Resume(ctx context.Context, epoch migration.Epoch) error
}

// ColdReservation is the Reservation for an inventory that is Cold. Its methods are idempotent, also across a crash.
// Those that find that the program will not serve fail with rules.ErrNoStart. So does Accept, whose pid is ignored.
type ColdReservation interface {
	// Settle puts the received files in their place and on the disk. Nothing runs.
	Settle(ctx context.Context) error
	// Start raises a barrier that keeps the workload's clients out, and starts its program, once. No boot starts it.
	Start(ctx context.Context) error
	// Probe waits until the program listens as it did on its source, for at most limit after its start.
	Probe(ctx context.Context, limit time.Duration) error
	// Serve removes the barrier.
	Serve(ctx context.Context) error
}
