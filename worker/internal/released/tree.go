package released

import (
	"context"
	"io"

	"drover/engine"
	"drover/engine/lazy"
	"drover/internal/linux/image"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/tree"
)

// The interfaces in this file are those of worker/tree, as released. They never change.

// Host gives a session access to the workloads of this host.
type Host interface {
	// Lend assigns a local workload's tree to a migration. Until it is returned, the workload is "migrating", and any
	// other migration, stop or checkpoint fails with errs.Conflict.
	Lend(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error)
	// Reserve creates what a tree is restored into: keeper, cgroup, network namespace with the fenced address, root,
	// mounts and log files. A second call for the same migration returns the same reservation.
	Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID) (Reservation, error)
	// Find returns the tree or reservation that a migration had before this worker started, based on what the keeper
	// still holds. Either may be nil; if both are, the error is errs.NotFound.
	Find(ctx context.Context, id migration.ID) (SourceTree, Reservation, error)
	// Parts lists the source trees and the reservations of all migrations on this host.
	Parts(ctx context.Context) []tree.Part
	// Vacate cleans up after a migration whose tree died in a reboot: it removes the tree's files and restores what
	// they replaced. Idempotent.
	Vacate(ctx context.Context, id migration.ID) error
	// Resign undoes SourceTree.Disarm for a rolled-back migration whose tree died in a reboot. Idempotent.
	Resign(ctx context.Context, id migration.ID) error
}

// SourceTree is the tree on the source, acquired by a migration.
type SourceTree interface {
	Tree() engine.Tree
	Engine() engine.Engine // drives CRIU in the workload's keeper: its holds outlive this process
	Options() engine.Options
	// Hold returns the hold that the keeper has from before this worker started, or nil.
	Hold() engine.Hold
	// Disarm stops the service manager of an adopted tree from restarting it here, even after a reboot, and from
	// killing it for being paused. The tree keeps running. Return undoes this; Leave does not. Idempotent.
	Disarm(ctx context.Context) error
	// Freeze writes 1 to the tree's cgroup.freeze and waits until it is frozen; Thaw is the opposite. Idempotent.
	Freeze(ctx context.Context) error
	Thaw(ctx context.Context) error
	// Throttle prepares to limit the running tree's CPU time; see cgroup.NewThrottle. Unthrottle removes a throttle
	// that a dead worker left behind, but does not thaw the tree: Thaw does.
	Throttle() (Throttle, error)
	Unthrottle(before string) error
	// Fence blocks packets and ARP to and from the tree's address without touching its sockets. Unfence unblocks the
	// address and announces it. Both are idempotent, and do nothing for a tree without an address.
	Fence(ctx context.Context) error
	Unfence(ctx context.Context) error
	// Carry calls f for each file in the private volumes and the output directory (volume -1) that changed since this
	// migration's last call. Paths are relative to the volume. It also flushes shared volumes, so that every host sees
	// what was written to them.
	Carry(ctx context.Context, f func(files.CarriedFile, io.Reader) error) error
	// Memory opens the memory of a tree that is held by a lazy dump (engine.DumpRequest.Lazy). The caller closes it.
	Memory() (Memory, error)
	// Return gives the tree back: the workload continues here, at its old epoch or a reclaimed one.
	Return(ctx context.Context, epoch migration.Epoch) error
	// Leave ends the workload here because it has moved. final is Dead (remove everything) or Stopped (keep it fenced).
	Leave(ctx context.Context, final migration.FinalState) error
}

// Throttle is the interface of cgroup.Throttle.
type Throttle interface {
	Before() string
	How() string
	Set(percent int) error
	End(ctx context.Context) error
}

// Memory is the memory of a tree's processes. It is used by one goroutine.
type Memory interface {
	// Read reads whole pages at addr of space s into buf.
	Read(s image.Space, addr uint64, buf []byte) error
	Close() error
}

// Reservation is what the target has set up for an incoming tree.
type Reservation interface {
	Cgroup() string
	Engine() engine.Engine
	Options() engine.Options    // for the restore: external mounts and namespaces mapped to this host's
	Hold() engine.Hold          // like SourceTree.Hold
	Inherit() map[string]string // key → path of a namespace file, for RestoreRequest.Inherit
	Images() string             // this migration's image directory: tmpfs, mode 0700
	// Fills checks that this host can fill in memory after a lazy restore (engine.RestoreRequest.Lazy). If it cannot,
	// an errs.Unavailable gives the reason.
	Fills(ctx context.Context) error
	// Fill starts a filler that waits for a lazy restore from Images. The caller keeps ownership of memory; the filler
	// reads it when the restore starts, and then runs until every page is in place, even if this process dies. Call
	// letGo once the restore is held or abandoned. eager fills everything before the release (lazy.Config.Eager).
	Fill(ctx context.Context, memory lazy.Files, eager bool) (letGo func(), err error)
	// Filling returns the filler's progress, even if an earlier worker started it. errs.Failed means that it exited
	// early: a released tree is dead or must be killed. errs.NotFound means that there is no filler. After any other
	// error its state is unknown.
	Filling() (tree.Filling, error)
	// Receive writes one carried file. The path never leaves its volume.
	Receive(ctx context.Context, f files.CarriedFile, data io.Reader) error
	// Sync flushes the received files to disk.
	Sync(ctx context.Context) error
	// Accept records the released tree as this host's workload at the new epoch, lifts the fence and announces the
	// address. pid is the tree's root; stopped is true if it was released stopped.
	Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error
	// Alive reports whether the accepted tree's root still runs. If not, it returns the signal or the exit code; code
	// is nil if unknown.
	Alive() (alive bool, code *int, signal int)
	// Keep hands a tree that was a service on its source to this host's service manager, in the background. It is
	// called when the migration is confirmed. Idempotent.
	Keep(ctx context.Context) error
	// Discard kills the reservation's cgroup and removes its namespace, fence, mounts and files.
	Discard(ctx context.Context) error
}

// Mirrored is a SourceTree that can send just the changed parts of its files, to a Reservation that implements Copy. A
// migration uses either Mirror or Carry throughout.
type Mirrored interface {
	// Mirror writes to out the changes that bring the target's copy of the files up to date, and flushes shared volumes
	// like Carry. After an error the state of the copy is undefined.
	Mirror(ctx context.Context, pass mirror.PassOptions, out io.Writer) (mirror.Found, error)
	// Tmpfs finds the tree's own tmpfs mounts and reports whether the set changed since the last call. From then on
	// Mirror sends their files too, and Options excludes them from the dump.
	Tmpfs() (changed bool, err error)
}

// Copy is a Reservation that can apply the output of Mirrored.Mirror.
type Copy interface {
	Update(ctx context.Context, in io.Reader) error
	// InMemory returns the bytes of memory that the received tmpfs files use.
	InMemory() int64
}

// Asker is a Mirrored that asks the Teller at the other end of conn for earlier versions of the tree's files, before
// any is sent. reserve grants memory, as in mirror.Look. Ask returns the bytes that the target has; after an error none of
// them is used.
type Asker interface {
	Ask(ctx context.Context, reserve func(need int64) int64, conn io.ReadWriter) (bytes int64, err error)
}

// Teller is a Copy that answers an Asker.
type Teller interface {
	Tell(ctx context.Context, conn io.ReadWriter) error
}

// SourceContainer is a SourceTree that is a container. Its methods talk to a ContainerReservation through conn.
type SourceContainer interface {
	// SendImage makes sure that the target has the container's image, and reports whether it had to be sent.
	SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error)
	// SendRecords sends the container's records and returns once the target's manager is waiting for the tree. That
	// manager stays locked until the verdict. Call it once, after Disarm.
	SendRecords(ctx context.Context, conn io.ReadWriter) error
}

// ContainerReservation is a Reservation for a container. Its engine starts a restore only after TakeRecords.
type ContainerReservation interface {
	TakeImage(ctx context.Context, conn io.ReadWriter) error
	TakeRecords(ctx context.Context, conn io.ReadWriter) error
}

// Extensible is a SourceTree that can also move directories which the user did not name as volumes.
type Extensible interface {
	// AddFound sets the tree's discovered volumes (workload.Spec.Found) to dirs, until Return. Call it before any file
	// is sent. It fails with errs.Conflict if dirs omits one that arrived here with the tree. Idempotent.
	AddFound(ctx context.Context, dirs []string) error
}

// Gated is a SourceTree whose new TCP connections can be held back, so that none is half open at the freeze.
type Gated interface {
	// Shut starts holding back new connections, if this host can. The caller must open the gate again.
	Shut() Gate
}

// Gate is the interface of inflight.Gate.
type Gate interface {
	Drain(ctx context.Context) error
	Stranded() (all, fresh int, err error)
	Open()
}

// Wanting is a Reservation whose host may lack the tree's programs or root file system.
type Wanting interface {
	// Wanted returns what the source must Supply, or nil if this host's files suffice.
	Wanted() *workerapi.Wanted
}

// Supplier is a Mirrored that can send its programs and root file system.
type Supplier interface {
	// Supply makes Mirror also send what the target wants, and any deleted programs. Call it once, before Ask and
	// Mirror.
	Supply(ctx context.Context, w workerapi.Wanted) error
}
