// Package tree is the seam between the worker's sessions and the trees on its host: what a session needs of the keeper, the
// cgroup, the namespaces and the address of one workload, as two small interfaces. worker/workloads implements them for real,
// sessiontest as a model.
package tree

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/lazy"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/mirror"
)

// Host gives a session access to the workloads of this host.
type Host interface {
	// Lend gives the tree of a workload that runs here to a migration; until it is given back the workload's state is
	// "migrating" and no other migration, stop or checkpoint may touch it (errs.Conflict).
	Lend(ctx context.Context, name string, epoch migration.Epoch, id migration.ID) (SourceTree, error)
	// Reserve makes the place a tree will be restored into: keeper, cgroup, network namespace with the workload's address
	// behind a fence, root and mounts, log files. Reserving twice for one migration returns the same shell.
	Reserve(ctx context.Context, inv workerapi.Inventory, epoch migration.Epoch, id migration.ID) (Reservation, error)
	// Find returns what a migration was lent or reserved before this worker started, from what the keeper still holds.
	// Either may be nil; errs.NotFound if both are.
	Find(ctx context.Context, id migration.ID) (SourceTree, Reservation, error)
	// Parts lists the trees that are lent to migrations, and the places that are reserved for them.
	Parts(ctx context.Context) []Part
	// Vacate removes the files that a migration's tree has left on this host, if the tree has died with an earlier boot of the host, and puts back what
	// they had taken the place of. It may be repeated.
	Vacate(ctx context.Context, id migration.ID) error
	// Resign gives the service manager back what Lent.Disarm took for a migration that is undone, if the tree has died with an earlier boot of the host.
	// It may be repeated.
	Resign(ctx context.Context, id migration.ID) error
}

// Part is what a host has of a migration.
type Part struct {
	Migration migration.ID
	Role      migration.Role
	Epoch     migration.Epoch
	Spec      workload.Spec
	Frozen    bool // source: the tree stands still
	Pid       int  // target: of the root of the tree that was rebuilt, 0 if there is none
}

// Lent is a source's tree for the time of a migration.
type SourceTree interface {
	Tree() engine.Tree
	Engine() engine.Engine // drives CRIU in the workload's keeper: its holds outlive this process
	Options() engine.Options
	// Hold is the hold a keeper still has from before this worker started, nil if there is none.
	Hold() engine.Hold
	// Disarm keeps the host's service manager, if the tree was adopted from one, from starting it a second time when it ends here, also after a reboot,
	// and from ending it because it stands still. The tree runs on. Return undoes it, Leave does not. Idempotent.
	Disarm(ctx context.Context) error
	// Freeze writes 1 to the tree's cgroup.freeze and waits until it is frozen; Thaw is the opposite. Idempotent.
	Freeze(ctx context.Context) error
	Thaw(ctx context.Context) error
	// Throttle prepares to take time from the tree, which runs: cgroup.NewThrottle with its contract. Unthrottle undoes what one
	// has left whose process died, but for the freezing: that Thaw undoes.
	Throttle() (Throttle, error)
	Unthrottle(before string) error
	// Fence hides the tree's address from the network (packets and ARP, both ways) without touching its sockets; Unfence
	// shows it again and announces it. Idempotent, nothing to do without an address.
	Fence(ctx context.Context) error
	Unfence(ctx context.Context) error
	// Carry streams what is to be carried of the tree's files (private volumes, output) that changed since the last call for
	// this migration. f gets each file in turn, with a path relative to its volume; volume -1 is the output directory. What was written to
	// shared volumes is where every host sees it when Carry returns.
	Carry(ctx context.Context, f func(CarriedFile, io.Reader) error) error
	// Memory opens the tree's memory for reading while it stands still, held by a dump that left it out
	// (engine.DumpRequest.Lazy). The caller closes it.
	Memory() (Memory, error)
	// Return gives the tree back unharmed: the workload runs on here at its old or a reclaimed epoch.
	Return(ctx context.Context, epoch migration.Epoch) error
	// Leave ends the workload here: it lives elsewhere. final is Dead (everything of it is removed) or Stopped (kept fenced).
	Leave(ctx context.Context, final migration.FinalState) error
}

// Throttle is cgroup.Throttle.
type Throttle interface {
	Before() string
	How() string
	Set(percent int) error
	End(ctx context.Context) error
}

// Mirrored is a Lent whose files can also be carried by what has changed in them, to a Shell that is a Copy. Which of the two ways is taken holds for
// all of a migration.
type Mirrored interface {
	// Mirror writes to out what brings the target's copy of the tree's files up to date, and does for shared volumes what Carry does. After an
	// error the copy is in no known state.
	Mirror(ctx context.Context, look mirror.Look, out io.Writer) (mirror.Found, error)
	// Tmpfs looks which file systems in memory are the tree's own, and says whether they are others than the last time.
	// From then on Mirror carries their files too, and a dump by Options leaves them out.
	Tmpfs() (changed bool, err error)
}

// Copy is a Shell that takes what Mirrored has written.
type Copy interface {
	Update(ctx context.Context, in io.Reader) error
	// InMemory returns how many bytes of what has come stay in memory: the files of the tree's own tmpfs.
	InMemory() int64
}

// Asker is a Mirrored that finds out which of the tree's files the target has in an earlier version, before any is sent. A Teller is at the other end
// of conn. lend grants memory, as mirror.Look's does. It returns how many bytes of them there are; after an error there are none.
type Asker interface {
	Ask(ctx context.Context, lend func(need int64) int64, conn io.ReadWriter) (bytes int64, err error)
}

// Teller is a Copy that answers an Asker.
type Teller interface {
	Tell(ctx context.Context, conn io.ReadWriter) error
}

// Filling is how far a tree's memory has been filled in.
type Filling struct {
	Done, All uint64        // bytes; All is 0 until the restore is held
	Over      bool          // every page is in place
	Took      time.Duration // to put all in place, once it is over
	// Beats rises several times a second, unless pages of a tree that runs are missing and none comes to its place; 0: it is not known.
	Beats uint64
}

// Memory is the memory of a tree's processes. It is used by one goroutine.
type Memory interface {
	// Read fills buf, a number of whole pages, with what a space has at addr.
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
	Deleted bool   `json:"deleted,omitempty"` // is no longer there
}

// Shell is a target's place for a tree.
type Reservation interface {
	Cgroup() string
	Engine() engine.Engine
	Options() engine.Options    // for the restore: external mounts and namespaces mapped to this host's
	Hold() engine.Hold          // as Lent.Hold
	Inherit() map[string]string // key → path of a namespace file, for RestoreRequest.Inherit
	Images() string             // a directory in memory (tmpfs), 0700, this migration's own
	// Fills says whether this host can fill in the memory of a tree that was restored without it (engine.RestoreRequest.Lazy);
	// errs.Unavailable says why it cannot.
	Fills(ctx context.Context) error
	// Fill begins to wait for such a restore from Images: the memory's files are read when it begins, and stay the caller's. What fills
	// outlives this process, and goes on once the restore has begun until every page is in place. letGo is to be called when the restore
	// is held or will not be.
	// eager fills all before the tree is released (lazy.Config.Eager).
	Fill(ctx context.Context, memory lazy.Files, eager bool) (letGo func(), err error)
	// Filling says how far it is, for this process or one before it. errs.Failed says that it has ended before all was in place: a tree
	// that was released is dead or has to be killed. errs.NotFound says that there is nothing that fills, and other errors nothing.
	Filling() (Filling, error)
	// Receive writes one carried file. The path never leaves its volume.
	Receive(ctx context.Context, f CarriedFile, data io.Reader) error
	// Sync returns when the files that were received are on this host's disks.
	Sync(ctx context.Context) error
	// Accept makes the released tree the workload here, at the new epoch: the fence is lifted and the address announced.
	// pid is the root's. stopped says that it was released stopped.
	Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error
	// Alive says whether the accepted tree's root still runs, and if not what signal ended it or with what code, nil if that is not known.
	Alive() (alive bool, code *int, signal int)
	// Keep is called once the migration is over and the tree stays: the service manager that it had on its source takes it over here, in the background.
	// Idempotent.
	Keep(ctx context.Context) error
	// Discard removes the shell with whatever is in it: kills the cgroup, removes namespace, fence, mounts and files.
	Discard(ctx context.Context) error
}
