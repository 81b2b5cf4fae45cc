// Package driver defines what differs between the kinds of workload: a command that drover runs, an adopted process or
// systemd unit, a container, a container of a pod. Start with Driver, which consists of six small interfaces.
//
// plain.go has a default for each interface, and engines.go puts a driver's hooks around dumps and restores. A new kind
// is a package below this one and a line in package kinds. testenv/drivertest holds it to the contract.
//
// Three terms recur. A workload's tree is its processes. Its keeper is the process of drover's that watches the tree and
// runs CRIU on it. Its place (records.Place) is what the host provides for it: a cgroup, volumes and a root directory.
package driver

import (
	"context"
	"io"
	"log/slog"
	"sync"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/output"
	"drover/worker/records"
	"drover/worker/resources"
)

// Driver does all that depends on the kind of a workload. Its parts have no state: that is in the workload's record.
// Every method is idempotent, also across a crash, unless it says otherwise. A method that gets a pointer to a record may
// change the record, and the caller saves it.
type Driver struct {
	Name string // of the driver's package
	// Drives reports whether a valid spec is of the driver's kind.
	Drives func(s workload.Spec) bool

	Lifecycle Lifecycle
	Inspector Inspector
	Guard     Guard
	Source    Source
	Target    Target
	Storer    Storer
}

// Lifecycle starts, adopts and removes a workload's tree.
type Lifecycle interface {
	// Attach starts or adopts the tree, and puts it under a keeper. Afterwards r has the tree's place and pid, and the
	// state running. The steps that undo this are added to u, also after an error. It is not idempotent.
	Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error
	// Again is Attach for a restart: the new tree uses the files and the output of the ended one. r is from
	// Record.Next. A driver that adopts fails with errs.NotFound until the service manager has started the new tree,
	// and saves nothing.
	Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error
	// CheckAgain fails if Again would fail, or would start on other data or as another user. It changes nothing but r.
	CheckAgain(ctx context.Context, h *resources.Host, r *records.Record) error
	// Locate returns the running tree that Attach would adopt. It changes nothing.
	Locate(ctx context.Context, h *resources.Host, s workload.Spec) (engine.Tree, error)
	// Remove kills the tree, and removes what Attach or Prepare have made.
	Remove(ctx context.Context, h *resources.Host, r records.Record, fate resources.Fate) error
}

// Inspector describes what a workload consists of on this host.
type Inspector interface {
	// Trees returns the process trees that make up the workload, the main one first.
	Trees(r records.Record) []engine.Tree
	// Files lists the directories that go with the workload. For a reserved record, it lists where they are received.
	Files(h *resources.Host, r records.Record) files.List
	// Tmpfs opens the tmpfs mounts of a tree with the trait OwnTmpfs. o are its dump's options.
	Tmpfs(r records.Record, o engine.Options) ([]files.OpenedTmpfs, error)
	// NetNS returns the path of the network namespace that has the tree's connections, or "" for the host's.
	NetNS(h *resources.Host, r records.Record) string
	// Environment returns the variables that the tree was started with, as far as they are known outside its memory.
	Environment(r records.Record) ([]string, error)
	// Log returns the reader of the log that a manager keeps of a tree without the trait OwnOutput. If there is none, it
	// fails with errs.NotFound.
	Log(r records.Record) (output.ForeignLog, error)
	// Examine asks the container manager what a target needs for the workload, and what prevents a move. It returns nil
	// unless the workload is a container.
	Examine(ctx context.Context, w workload.Status) (*manager.Report, error)
	// ProjectFiles returns the start files of the workload's compose project. They are zero if it has none.
	ProjectFiles(ctx context.Context, r records.Record) (manager.ProjectFiles, error)
	// HoldChecks delays the health checks that a manager runs in the tree's cgroup, and waits a limited time for a running
	// one to end. A check is no part of the tree, so it cannot be dumped, and it would fail while the tree is frozen. The
	// hold ends with release, which is idempotent, or with the worker.
	HoldChecks(ctx context.Context, log *slog.Logger, s workload.Spec, cgroup string) (release func())
}

// Guard keeps a manager or a user from starting a second copy of a workload. It adds to disarming (package supervisor),
// which turns off the automatic starts of the workload's service.
type Guard interface {
	// Retire sets aside the files, such as a compose file, from which this host could recreate a workload that has
	// moved away.
	Retire(ctx context.Context, r records.Record) error
	// Relinquish is like Retire, for a workload that this host still lists but that may run elsewhere. Rearming its
	// service brings the files back.
	Relinquish(r records.Record) error
	// Guarded returns the container in whose files the starts of r's service are blocked. It returns nil if systemd
	// drop-ins block them, or nothing does.
	Guarded(r records.Record) *manager.Container
	// Renew points the record of an ended workload at the service that has replaced its own, if there is one: a user
	// may have created a new container of the same name. It changes nothing but r.
	Renew(ctx context.Context, h *resources.Host, r *records.Record)
	// BlockStarts prevents starts by hand, if disarming its service does not, until the service is rearmed.
	BlockStarts(r records.Record) error
}

// Source is a driver's part in a dump, and on the host that a workload leaves.
type Source interface {
	// Refresh brings what r says of the tree up to date, before a move.
	Refresh(ctx context.Context, r *records.Record) error
	// Send sends what the target's container manager needs at that stage to Arrival.Receive, and reports whether there
	// was anything to send.
	Send(ctx context.Context, h *resources.Host, r records.Record, stage Stage, conn io.ReadWriter) (sent bool, err error)
	// External lists the mounts, namespaces and files that a dump leaves out, because the driver makes them on the target.
	External(ctx context.Context, h *resources.Host, r records.Record) ([]string, error)
	// DumpHooks returns the driver's own hooks for one dump.
	DumpHooks(h *resources.Host, r records.Record) []hooks.Dump
	// Committed tells the clients of a held tree that it has moved, unless its address moves with it.
	Committed(r records.Record) error
	// TakeBack undoes Committed, and what the dump has changed outside the tree. Call it before the tree runs again.
	TakeBack(r records.Record) error
}

// Target is a driver's part in a restore, and on the host that a workload moves to.
type Target interface {
	// Check returns the findings of this host's container manager about an incoming workload. It changes nothing.
	Check(ctx context.Context, inv workerapi.Inventory) ([]manager.Finding, error)
	// Expect plans the place and the service of a tree that comes with a migration. It changes nothing but r.
	Expect(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error
	// ExpectService is the part of Expect that also applies to a checkpoint or restore point. Of inv it reads Unit, Boots,
	// Cold, Container and Protected.
	ExpectService(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error
	// Prepare creates the place that r plans, and returns its keeper. The workload's address passes no traffic yet.
	Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error)
	// Launch starts the program of a cold move in the prepared place, and publishes its address. A service stays
	// disarmed, and may still be starting. It is not idempotent.
	Launch(ctx context.Context, h *resources.Host, r *records.Record) error
	// Arrive returns the Arrival for one restore into the prepared place.
	Arrive(h *resources.Host, r records.Record) Arrival
}

// Storer saves what a checkpoint or restore point needs besides the tree and its files, such as unit files or a
// container's image, and installs it on the restoring host.
type Storer interface {
	// Setup returns what a checkpoint or restore point keeps for the tree's manager. The tree runs, and is not touched.
	Setup(ctx context.Context, h *resources.Host, r records.Record) (Setup, error)
	// SaveImage writes the images that a container's setup needs. For other workloads it writes nothing.
	SaveImage(ctx context.Context, r records.Record, setup Setup, to io.Writer) error
	// Install adds the parts of a stored Setup that this host lacks, and replaces nothing. Call it before
	// Target.ExpectService. It adds notes for the user to r, and the steps that undo it to u.
	Install(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo, from Stored) error
}

// Arrival holds a driver's state during the restore of one tree.
type Arrival interface {
	// Recreate takes the place of Receive for a checkpoint or restore point, and comes before the other methods. r gets
	// notes for the user, and u what undoes it. It is not idempotent.
	Recreate(ctx context.Context, r *records.Record, u *resources.Undo, from Stored) error
	// Options returns the options of the restore. They map the external mounts of the dump to paths on this host.
	Options() engine.Options
	// RestoreHooks returns the driver's own hooks for one restore.
	RestoreHooks() []hooks.Restore
	// Receive reads what Source.Send sends. It locks making while it creates anything in the tree's place.
	Receive(ctx context.Context, stage Stage, conn io.ReadWriter, making sync.Locker) error
	// Settle takes the place of the restore in a cold move, once all files have come. Nothing runs afterwards.
	Settle(ctx context.Context) error
	// Sync waits until the container manager has recorded the running tree, and has flushed its files to disk.
	Sync(ctx context.Context) error
}

// Stage is a moment in the move of a container at which the source's driver sends something to the target's.
type Stage int

const (
	Image   Stage = iota // the container's image, before memory is copied
	Records              // the manager's records of the container, just before the freeze, when it is disarmed; not idempotent
)
