package tree

import (
	"context"
	"io"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/network/queue"
	"drover/worker/network/sockets"
)

// SourceTree is a workload's process tree on the source, while a migration has acquired it.
type SourceTree interface {
	Tree() engine.Tree
	// Paused reports whether the tree was waiting for `drover continue` when it was acquired.
	Paused() bool
	// Disarm stops the service manager of an adopted tree from restarting it here, even after a reboot, and from
	// killing it for being paused. The tree keeps running. Return undoes this; Leave does not. Idempotent.
	Disarm(ctx context.Context) error
	// Return undoes Host.Acquire: the workload continues here, at its old epoch or a reclaimed one.
	Return(ctx context.Context, epoch migration.Epoch) error
	// Leave ends the workload here because it has moved. final is Dead (remove everything) or Stopped (keep it fenced).
	Leave(ctx context.Context, final migration.FinalState) error
	// Keep is Leave for a tree whose copy has died on the target. It leaves the tree held and fenced, until the
	// coordinators remove or continue it. images is the migration's directory of images, which the hold still needs.
	Keep(ctx context.Context, images string) error

	Process() SourceProcess
	Files() SourceFiles
	Network() SourceNetwork
	// Container is used only for a container's tree. It is nil if the host cannot move containers.
	Container() SourceContainer
	// Program is used only after Host.AcquireCold.
	Program() SourceProgram
}

// SourceProcess freezes, throttles and dumps the processes of a SourceTree.
type SourceProcess interface {
	Engine() engine.Engine // drives CRIU in the workload's keeper: its holds outlive this process
	Options() engine.Options
	// Hold returns the hold that the keeper has from before this worker started, or nil.
	Hold() engine.Hold
	// Freeze writes 1 to the tree's cgroup.freeze and waits until it is frozen; Thaw is the opposite. Idempotent.
	Freeze(ctx context.Context) error
	Thaw(ctx context.Context) error
	// Refreeze freezes a held tree again if somebody has thawed it, and reports whether that was so. It is cheap otherwise.
	Refreeze(ctx context.Context) (thawed bool, err error)
	// Throttle prepares to limit the running tree's CPU time; see cgroup.NewThrottle. Unthrottle removes a throttle
	// that a dead worker left behind, but does not thaw the tree: Thaw does.
	Throttle() (Throttle, error)
	Unthrottle(before string) error
	// HoldChecks lets a running health check of a container end, and delays further ones until Return or Leave. Call it
	// once, shortly before the freeze.
	HoldChecks(ctx context.Context)
	// Memory opens the memory of a tree that is held by a lazy dump (engine.DumpRequest.Lazy). The caller closes it.
	Memory() (Memory, error)
}

// SourceFiles sends the files of a SourceTree.
type SourceFiles interface {
	// AddFound sets the tree's discovered volumes (workload.Spec.Found) to dirs, until Return. Call it before any file
	// is sent. It fails with errs.Conflict if dirs omits one that arrived here with the tree. Idempotent.
	AddFound(ctx context.Context, dirs []string) error
	// CheckNamed fails unless the tree has the named volumes that the target expects.
	CheckNamed(want []workload.Volume) error
	// ShareVolumes declares the volumes that the tree has in common with other members of its set. It then sends only
	// its share of them, and leaves their removal to the last member that goes. Call it before any file is sent.
	ShareVolumes(ctx context.Context, common *volumes.Common) error
	// Supply makes Mirror also send what the target wants, and any deleted programs. Call it once, before Ask and
	// Mirror.
	Supply(ctx context.Context, w workerapi.Wanted) error
	// OfferLocal offers the host's local files to TargetFiles.TakeLocal at the other end of conn. Mirror then sends those
	// that the target wants. For a target that cannot take any, conn is nil: it then fails if the tree needs some.
	OfferLocal(ctx context.Context, target string, conn io.ReadWriter) error
	// Ask asks TargetFiles.Tell at the other end of conn for earlier versions of the tree's files, before any is sent.
	// reserve grants memory for their digests. Ask returns the bytes that the target has; after an error none of them is
	// used.
	Ask(ctx context.Context, reserve func(need int64) int64, conn io.ReadWriter) (bytes int64, err error)
	// Mirror writes to out the changes that bring the target's copy of the files up to date. It also flushes shared
	// volumes, so that every host sees what was written to them. After an error the state of the copy is undefined.
	Mirror(ctx context.Context, pass mirror.PassOptions, out io.Writer) (mirror.Found, error)
	// Tmpfs finds the tree's own tmpfs mounts and reports whether the set changed since the last call. From then on
	// Mirror sends their files too, and Options excludes them from the dump.
	Tmpfs() (changed bool, err error)
}

// SentStartFiles are the start files that the target has got while the tree was running.
type SentStartFiles interface {
	// Refresh reads what has been written since, and reports whether the target lacks any of it. It fails if that cannot
	// come along. Call it when the tree is frozen, or in a cold move stopped.
	Refresh() (changed bool, err error)
	// Send has the target at the other end of conn install the refreshed files.
	Send(conn io.ReadWriter) error
}

// SourceNetwork controls the traffic of a SourceTree.
type SourceNetwork interface {
	// Fence blocks packets and ARP to and from the tree's address without touching its sockets. Unfence unblocks the
	// address and announces it. Both are idempotent, and do nothing for a tree without an address.
	Fence(ctx context.Context) error
	Unfence(ctx context.Context) error
	// Shut starts holding back new TCP connections, so that none is half open at the freeze. The caller must open the
	// gate again, unless it is nil.
	Shut() Gate
	// ShutInSet is Shut for a member of a set, whose local clients move too. It does not count on closed connections to
	// finish on this host.
	ShutInSet(sockets.Bridged) Gate
	// Divert prepares to make the tree's packets wait during the pause: on the target in a cluster network, and here in a
	// shared segment. It returns nil if they cannot wait. The caller ends the diversion.
	Divert(target string) (Diversion, error)
	// Datagrams describes the UDP datagrams that wait here so far.
	Datagrams() queue.Datagrams
	// Committed turns away new clients of the old address. It is called from COMMIT on. Idempotent.
	Committed() error
	// Aborted is called before TakeBack unless the verdict is RECLAIM. The target then has delivered no packet.
	Aborted()
	// TakeBack lets clients reach the tree again. It is called before the tree resumes here. Idempotent.
	TakeBack() error
}

// SourceContainer sends what a container's manager needs to the TargetContainer at the other end of conn.
type SourceContainer interface {
	// SendImage makes sure that the target has the container's image, and reports whether it had to be sent.
	SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error)
	// SendRecords sends the container's records and returns once the target's manager is waiting for the tree. That
	// manager stays locked until the verdict. Call it once, after Disarm.
	SendRecords(ctx context.Context, conn io.ReadWriter) error
}

// SourceProgram stops the program in a cold move. Its methods are idempotent, also across a crash.
type SourceProgram interface {
	// Stop asks the program to shut down, and waits until no process is left. Nothing starts the
	// program here until Resume. Stop fails unless the program has ended cleanly within grace (0 selects a default),
	// and never kills its root process.
	Stop(ctx context.Context, grace time.Duration) error
	// Resume rolls a cold move back, and is called instead of SourceTree.Return. If Stop was begun, it is completed,
	// and a program that has ended is started again.
	Resume(ctx context.Context, epoch migration.Epoch) error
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

// Gate is the interface of sockets.Gate.
type Gate interface {
	Drain(ctx context.Context) error
	Stranded() (all, fresh int, err error)
	Open()
}

// Diversion is the interface of routed.Diversion and queue.Queue.
type Diversion interface {
	// Requests makes new connections wait, and All every packet.
	Requests() error
	All() error
	// End is called after the last attempt to freeze. The packets for a fenced tree go on waiting.
	End() error
}
