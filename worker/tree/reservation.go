package tree

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/filler"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/network/queue"
)

// Reservation is what the target has set up for an incoming tree.
type Reservation interface {
	Cgroup() string
	Images() string // this migration's image directory: tmpfs, mode 0700
	// Accept records the released tree as this host's workload at the new epoch, lifts the fence and announces the
	// address, unless the tree has crashed. pid is the tree's root; stopped is true if it was released stopped.
	Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error
	// Alive reports whether the accepted tree's root still runs. If not, it returns the signal or the exit code; code
	// is nil if unknown.
	Alive() (alive bool, code *int, signal int)
	// Keep hands a tree that was a service on its source to this host's service manager, in the background. It is
	// called when the migration is confirmed. A tree that has crashed is started again. Idempotent.
	Keep(ctx context.Context) error
	// Discard kills the reservation's cgroup and removes its namespace, fence, mounts and files.
	Discard(ctx context.Context) error

	Process() TargetProcess
	Filler() Filler
	Files() TargetFiles
	// Container is used only for a container's tree. It is nil if the host cannot move containers.
	Container() TargetContainer
	// Program is used only in a cold move. It is nil if the host cannot take one.
	Program() TargetProgram
}

// TargetProcess restores processes into a Reservation.
type TargetProcess interface {
	Engine() engine.Engine
	Options() engine.Options    // for the restore: external mounts and namespaces mapped to this host's
	Hold() engine.Hold          // like SourceProcess.Hold
	Inherit() map[string]string // key → path of a namespace file, for RestoreRequest.Inherit
	NetNS() string              // path of the tree's network namespace, or ""
	// Kill kills the tree, held or not, and waits until no process is left. Its files stay. Idempotent.
	Kill(ctx context.Context) error
	// Bar keeps clients from these ports at the host's addresses, until Unbar or Discard. Both are idempotent.
	Bar(ctx context.Context, ports []workerapi.Listener) error
	Unbar() error
	// ExpectDatagrams prepares the restored tree, which is held, for the datagrams that wait on its source.
	ExpectDatagrams(queue.Datagrams)
}

// Filler controls the process that copies memory into a lazily restored tree through userfaultfd.
type Filler interface {
	// Fills checks that this host can fill in memory after a lazy restore (engine.RestoreRequest.Lazy). If it cannot,
	// an errs.Unavailable gives the reason.
	Fills(ctx context.Context) error
	// Fill starts a filler that waits for a lazy restore from Images. The caller keeps ownership of memory; the filler
	// reads it when the restore starts, and then runs until every page is in place, even if this process dies. Call
	// letGo once the restore is held or abandoned. eager fills everything before the release (filler.Config.Eager).
	Fill(ctx context.Context, memory filler.Files, eager bool) (letGo func(), err error)
	// Filling returns the filler's progress, even if an earlier worker started it. errs.Failed means that it exited
	// early: a released tree is dead or must be killed. errs.NotFound means that there is no filler. After any other
	// error its state is unknown.
	Filling() (Filling, error)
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

// TargetFiles receives what SourceFiles sends.
type TargetFiles interface {
	// Wanted returns what the source must Supply, or nil if this host's files suffice.
	Wanted() *workerapi.Wanted
	// TakeLocal answers SourceFiles.OfferLocal.
	TakeLocal(ctx context.Context, inv workerapi.Inventory, conn io.ReadWriter) error
	// Tell answers SourceFiles.Ask.
	Tell(ctx context.Context, conn io.ReadWriter) error
	// Update applies the output of SourceFiles.Mirror.
	Update(ctx context.Context, in io.Reader) error
	// InMemory returns the bytes of memory that the received tmpfs files use.
	InMemory() int64
	// Sync flushes the received files to disk.
	Sync(ctx context.Context) error
}

// TargetContainer receives what SourceContainer sends. The reservation's engine starts a restore only after TakeRecords.
type TargetContainer interface {
	TakeImage(ctx context.Context, conn io.ReadWriter) error
	TakeRecords(ctx context.Context, conn io.ReadWriter) error
}

// TargetProgram starts the program in a cold move. Its methods are idempotent, also across a crash. Those that find that
// the program will not serve fail with rules.ErrNoStart. So does Reservation.Accept, which ignores pid in a cold move.
type TargetProgram interface {
	// Settle puts the received files in their place and on the disk. Nothing runs.
	Settle(ctx context.Context) error
	// Start raises a barrier that keeps the workload's clients out, and starts its program, once. No boot starts it.
	// With fenced, the address stays fenced until Serve, because live members of its set have connections there.
	Start(ctx context.Context, fenced bool) error
	// Probe waits until the program listens as it did on its source, for at most limit after its start.
	Probe(ctx context.Context, limit time.Duration) error
	// Serve removes the barrier, and a fence that Start has left.
	Serve(ctx context.Context) error
}
