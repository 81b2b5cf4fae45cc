package tree

import (
	"context"
	"io"

	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/network/inflight"
)

// worker/internal/workloads implements every interface in this file. They are apart only because SourceTree and Reservation are
// released: another method there would break other implementations.

// Mirrored is a SourceTree that can send just the changed parts of its files, to a Reservation that implements Copy. A
// migration uses either Mirror or Carry throughout.
type Mirrored interface {
	// Mirror writes to out the changes that bring the target's copy of the files up to date, and flushes shared volumes
	// like Carry. After an error the state of the copy is undefined.
	Mirror(ctx context.Context, look mirror.PassOptions, out io.Writer) (mirror.Found, error)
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
// any is sent. lend grants memory, as in mirror.Look. Ask returns the bytes that the target has; after an error none of
// them is used.
type Asker interface {
	Ask(ctx context.Context, lend func(need int64) int64, conn io.ReadWriter) (bytes int64, err error)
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

// Pausable is a SourceTree that may have been left stopped.
type Pausable interface {
	// Paused reports whether it was waiting for `drover continue` when it was lent.
	Paused() bool
}

// Told is a SourceTree that acts on its verdict beyond its hold. Both methods are idempotent.
type Told interface {
	// Committed is called from COMMIT on.
	Committed() error
	// TakeBack is called before the tree runs again.
	TakeBack() error
}

// Networked is a Reservation that knows the network namespace of its tree.
type Networked interface{ NetNS() string }

// Gated is a SourceTree whose new TCP connections can be held back, so that none is half open at the freeze.
type Gated interface {
	// Shut starts holding back new connections, if this host can. The caller must open the gate again.
	Shut() Gate
}

// SetMember is a tree that can move together with the clients that it has on its host.
type SetMember interface {
	// ShutInSet is Gated.Shut, but does not count on closed connections to finish on this host.
	ShutInSet(inflight.Bridged) Gate
}

// Diverting is a SourceTree whose packets can wait on the target of its move.
type Diverting interface {
	// Divert diverts nothing yet. It returns nil if the tree's address cannot be diverted. The caller ends it.
	Divert(target string) (Diversion, error)
}

// Diversion is the interface of routed.Diversion.
type Diversion interface {
	Requests() error
	All() error
	End() error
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
