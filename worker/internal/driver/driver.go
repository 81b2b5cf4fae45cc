// Package driver defines what differs between the kinds of workload. Driver is the contract, Plain has the defaults, and
// package drivertest holds each driver to the contract. A new kind is a package beside run, process, unit, imported
// and pod, and a line in package drivers.
package driver

import (
	"context"
	"io"
	"sync"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container"
	"drover/worker/internal/files"
	"drover/worker/internal/files/tmpfs"
	"drover/worker/internal/hooks"
	"drover/worker/internal/keeper"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
)

// Driver does all that depends on the kind of a workload.
type Driver struct {
	Name      string
	Drives    func(s workload.Spec) bool
	Lifecycle Lifecycle
	Inspector Inspector
	Guard     Guard
	Source    Source
	Target    Target
	Storer    Storer
}

// Lifecycle is a part of a Driver.
type Lifecycle interface {
	// Attach starts or adopts the tree, and puts it under a keeper. r then has its place and its root, and is running.
	// u gets what undoes that, also after an error. It is not idempotent.
	Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error
	// Again is Attach for the tree that follows an ended one, on the same files and output; r is from Record.Next. A
	// driver that adopts fails with errs.NotFound until the service manager has started one, and saves nothing.
	Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error
	// CheckAgain fails if Again would fail, or would start on other data or as another user. It changes nothing but r.
	CheckAgain(ctx context.Context, h *resources.Host, r *records.Record) error
	// Locate returns the running tree that Attach would adopt. It changes nothing.
	Locate(ctx context.Context, h *resources.Host, s workload.Spec) (engine.Tree, error)
	// Remove kills the tree, and removes what Attach or Prepare have made.
	Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error
}

// Inspector is a part of a Driver.
type Inspector interface {
	// Trees returns the process trees that make up the workload, the main one first.
	Trees(r records.Record) []engine.Tree
	// Files lists the directories that go with the workload. For a reserved record, it lists where they are received.
	Files(h *resources.Host, r records.Record) files.List
	// Tmpfs opens the tmpfs mounts of a tree with the trait OwnTmpfs. o are its dump's options.
	Tmpfs(r records.Record, o engine.Options) ([]tmpfs.Opened, error)
	// NetNS returns the network namespace of its connections, "" for the host's.
	NetNS(h *resources.Host, r records.Record) string
	// Environment returns the variables that the tree was started with, as far as they are known outside its memory.
	Environment(r records.Record) ([]string, error)
	// Examine returns what the tree's manager tells the doctor of it, or nil unless it has the trait Imported.
	Examine(ctx context.Context, w workload.Status) (*container.Report, error)
}

// Guard is a part of a Driver.
type Guard interface {
	// Retire sets aside the files from which this host would create a workload anew that has moved away.
	Retire(ctx context.Context, r records.Record) error
	// Relinquish does so for a workload that is still listed here, but may run elsewhere, until its service is rearmed.
	Relinquish(r records.Record) error
	// Guarded returns the container whose own files keep r's service from starting, nil if drop-ins do or nothing does.
	Guarded(r records.Record) *container.Container
	// Renew makes an ended workload's record name the service that somebody has created in place of its own, if any.
	// It changes nothing but r.
	Renew(ctx context.Context, h *resources.Host, r *records.Record)
	// BlockStarts prevents starts by hand, if disarming its service does not, until the service is rearmed.
	BlockStarts(r records.Record) error
}

// Source is a part of a Driver.
type Source interface {
	// Refresh brings what r says of the tree up to date, before a move.
	Refresh(ctx context.Context, r *records.Record) error
	// Send sends what the target's manager needs at that stage to its Arrival, and reports whether there was anything.
	Send(ctx context.Context, h *resources.Host, r records.Record, stage Stage, conn io.ReadWriter) (sent bool, err error)
	// External lists the mounts, namespaces and files that a dump leaves out, because the driver makes them on the target.
	External(ctx context.Context, h *resources.Host, r records.Record) ([]string, error)
	// DumpHooks returns the driver's own hooks for one dump.
	DumpHooks(h *resources.Host, r records.Record) []hooks.Dump
	// Committed tells the clients of a held tree that it has moved, unless its address does that. TakeBack undoes that and
	// what its dump has changed outside the tree, before the tree runs again.
	Committed(r records.Record) error
	TakeBack(r records.Record) error
}

// Target is a part of a Driver.
type Target interface {
	// Check returns what the tree's manager on this host says of taking it. It changes nothing.
	Check(ctx context.Context, inv workerapi.Inventory) ([]container.Finding, error)
	// Expect plans the place and the service of a tree that comes with a migration. It changes nothing but r.
	Expect(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error
	// ExpectService is the part of Expect that also applies to a checkpoint or restore point. Of inv it reads Unit, Boots,
	// Container and Protected.
	ExpectService(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error
	// Prepare makes the place that r plans, with its address fenced, and returns its keeper.
	Prepare(ctx context.Context, h *resources.Host, r *records.Record) (*keeper.Client, error)
	// Launch starts the program of a cold move in that place, and publishes its address. A service stays disarmed, and
	// may still be starting. It is not idempotent.
	Launch(ctx context.Context, h *resources.Host, r *records.Record) error
	// Arrive returns what restores one tree into that place.
	Arrive(h *resources.Host, r records.Record) Arrival
}

// Storer is a part of a Driver.
type Storer interface {
	// Setup returns what a checkpoint or restore point keeps for the tree's manager. The tree runs, and is not touched.
	Setup(ctx context.Context, h *resources.Host, r records.Record) (Setup, error)
	// SaveImage writes the image of a tree with the trait Imported.
	SaveImage(ctx context.Context, r records.Record, to io.Writer) error
	// Install gives this host what it lacks of a checkpoint's setup, before ExpectService. It replaces nothing. r gets notes
	// for the user, and u what undoes it.
	Install(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo, from Stored) error
}

// Arrival is the restore of one tree.
type Arrival interface {
	// Recreate takes the place of Receive for a checkpoint or restore point, and comes before the other methods. r gets
	// notes for the user, and u what undoes it. It is not idempotent.
	Recreate(ctx context.Context, r *records.Record, u *resources.Undo, from Stored) error
	// Options maps what the dump has left out to this host's.
	Options() engine.Options
	// RestoreHooks returns the driver's own hooks for one restore.
	RestoreHooks() []hooks.Restore
	// Receive takes what Source.Send sends. It holds making while it adds to the tree's place.
	Receive(ctx context.Context, stage Stage, conn io.ReadWriter, making sync.Locker) error
	// Settle takes the place of the restore in a cold move, once all files have come. Nothing runs afterwards.
	Settle(ctx context.Context) error
	// Sync returns once the manager has the released tree on its disk.
	Sync(ctx context.Context) error
}

// Stage is a moment of a move at which the drivers on both hosts talk, if the workload has the trait Imported.
type Stage int

const (
	Image   Stage = iota // before the rounds
	Records              // before the freeze, after the service was disarmed; not idempotent
)
