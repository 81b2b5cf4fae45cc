// Package tree defines the interfaces through which a session uses a workload's keeper, cgroup, namespaces and address:
// SourceTree on the source and Reservation on the target. worker/internal/workloads implements them, and sessiontest models
// them.
package tree

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/lazy"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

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
	Parts(ctx context.Context) []Part
	// Vacate cleans up after a migration whose tree died in a reboot: it removes the tree's files and restores what
	// they replaced. Idempotent.
	Vacate(ctx context.Context, id migration.ID) error
	// Resign undoes SourceTree.Disarm for a rolled-back migration whose tree died in a reboot. Idempotent.
	Resign(ctx context.Context, id migration.ID) error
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

// SourceTree is the tree on the source, lent to a migration.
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
	Carry(ctx context.Context, f func(CarriedFile, io.Reader) error) error
	// Memory opens the memory of a tree that is held by a lazy dump (engine.DumpRequest.Lazy). The caller closes it.
	Memory() (Memory, error)
	// Return ends the loan: the workload continues here, at its old epoch or a reclaimed one.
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

// Filling is the filler's progress.
type Filling struct {
	Done, All uint64        // bytes; All is 0 until the restore is held
	Over      bool          // every page is in place
	Took      time.Duration // total duration, set once Over
	// Beats rises several times a second, except while a running tree lacks pages and the filler is stuck. 0 means
	// unknown.
	Beats uint64
	// Runnable is set if a thread of the filler runs or waits for a CPU, and CPU is the time that the filler has used.
	// Both are known only while Beats is overdue.
	Runnable bool
	CPU      time.Duration
}

// Memory is the memory of a tree's processes. It is used by one goroutine.
type Memory interface {
	// Read reads whole pages at addr of space s into buf.
	Read(s image.Space, addr uint64, buf []byte) error
	Close() error
}

// CarriedFile describes a file, directory or link that moves with a tree.
type CarriedFile struct {
	Volume  int    `json:"volume"` // index in Spec.Volumes, -1 for the output directory
	Path    string `json:"path"`
	Mode    uint32 `json:"mode"` // st_mode, type bits included
	UID     int    `json:"uid"`
	GID     int    `json:"gid"`
	Size    int64  `json:"size"`
	Mtime   int64  `json:"mtime"` // ns since 1970
	Link    string `json:"link,omitempty"`
	Deleted bool   `json:"deleted,omitempty"` // the file was removed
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
	Filling() (Filling, error)
	// Receive writes one carried file. The path never leaves its volume.
	Receive(ctx context.Context, f CarriedFile, data io.Reader) error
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

// Reclaimer is a Host that takes the epoch of a rollback even if its tree died in a reboot, so that the next tree is the
// workload's. It is called before Resign. Idempotent.
type Reclaimer interface {
	Reclaimed(ctx context.Context, id migration.ID, epoch migration.Epoch) error
}
