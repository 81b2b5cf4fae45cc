package manager

import (
	"context"
	"io"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/output"
)

// Manager is a container manager of this host. Every method of its parts except Mover.Import is idempotent, also across
// a crash of the worker.
type Manager struct {
	// Name is the manager's name in a workload.Spec.
	Name string
	// CgroupMark is a text in the cgroup paths of the manager's containers. It is empty if drover does not list these
	// containers for users to adopt.
	CgroupMark string
	// HasCommand says that a command called Name creates containers, so that a systemd service may do so.
	HasCommand bool

	Runner   Runner
	Mover    Mover
	Images   Images
	Restorer Restorer
	Projects Projects // nil unless it runs compose projects

	// HoldChecks delays new health checks of a container, whose cgroup is the directory group, and lets a running one
	// end. release is never nil. HoldChecks itself is nil if the manager's checks cannot be delayed.
	HoldChecks func(ctx context.Context, id, group string) (release func(), err error)
	// Log returns the reader of a container's output. It is nil if drover cannot read the manager's logs.
	Log func(id string) output.ForeignLog
}

// Runner finds, starts and stops containers, and controls who else may start them.
type Runner interface {
	// Inspect finds a container by its name or id; errs.NotFound if there is none. It waits for a restore to end.
	Inspect(ctx context.Context, name string) (Container, error)
	// Names returns the names of all containers, by id.
	Names(ctx context.Context) (map[string]string, error)

	// Start starts a container that has ended.
	Start(ctx context.Context, id string) error
	// StartDisarmed undoes BlockStarts and starts the container. Its restart policy stays off.
	StartDisarmed(ctx context.Context, id string) error
	// Stop ends a container. A missing container is not an error.
	Stop(ctx context.Context, id string) error

	// Disarm saves the container's restart policy and turns it off, so that no exit or boot starts the container again.
	Disarm(ctx context.Context, id string) error
	// BlockStarts makes every start of the container fail, also one by hand.
	BlockStarts(c Container) error
	// Rearm undoes Disarm and BlockStarts, including a Disarm on the container's previous host. It returns the restart
	// policy: "always", "on-failure" or "no". A missing container is not an error.
	Rearm(ctx context.Context, id string) (restart string, err error)
}

// Mover takes a container from one host's manager to another's. The methods are in the order of a move.
type Mover interface {
	// Examine returns what a running container needs from a target, and what prevents any move.
	Examine(ctx context.Context, id string, spec workload.Spec) (Report, error)
	// CheckTarget returns what prevents an incoming container from running on this host. It changes nothing.
	CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]Finding, error)
	// Plan returns where an incoming container will have its parts, without creating anything. It refuses a container that
	// this host already has.
	Plan(ctx context.Context, inv workerapi.Inventory) (Container, error)
	// Export returns the records of a disarmed container. It does not touch the processes.
	Export(ctx context.Context, c Container, dir ShimDir) (Records, error)
	// Import creates a container from records, disarmed and with its starts blocked. It returns once the container's runtime
	// waits for the restore. Remove undoes Import, even after an error.
	Import(ctx context.Context, c Container, r Records, dir ShimDir) (*Arrival, error)
	// AwaitLog waits until all output of a frozen container has reached its log file, or a short timeout has passed.
	AwaitLog(ctx context.Context, c Container)
	// Settle waits until the manager can be asked about a container whose restored processes have begun to run.
	Settle(ctx context.Context, c Container) error
	// Remove removes a container whose processes are dead, and the named volumes that were made for it.
	Remove(ctx context.Context, c Container, dir ShimDir) error
	// Depart follows Remove on a host that the container has moved away from. It renames or removes the files from which a
	// user could create a second copy there, such as compose files.
	Depart(ctx context.Context, c Container) error
}

// Images copies container images between hosts. An id is the hexadecimal digest of an image.
type Images interface {
	// HasImage reports whether this host has the image.
	HasImage(ctx context.Context, id string) (bool, error)
	// SaveImage writes the image as an archive.
	SaveImage(ctx context.Context, id string, to io.Writer) error
	// LoadImage reads an archive that SaveImage has written, and fails unless the host then has the image.
	LoadImage(ctx context.Context, id string, from io.Reader) error
	// Layers returns the directories of the image's layers, the top one first. It may unpack them below the directory spare.
	Layers(ctx context.Context, id, spare string) ([]string, error)
}

// Restorer has what checkpoints, restore points and cold moves need besides a Mover.
type Restorer interface {
	// Save is Mover.Export for a container that keeps running here with its restart policy.
	Save(ctx context.Context, c Container, dir ShimDir) (Records, error)
	// Create is Mover.Import without processes: the container gets its staged files, and is not started.
	Create(ctx context.Context, c Container, r Records, dir ShimDir) (Container, error)
	// Displace removes a container that has ended, if it exists. It keeps the writable layer and the log in a new directory
	// below store, and returns the path of that directory.
	Displace(ctx context.Context, id, store string, dir ShimDir) (aside string, err error)
}

// DisplacedNote begins the note that names the directory which Restorer.Displace has returned.
const DisplacedNote = "the writable layer and the log of this host's container are in "

// IsMissing reports whether err says that a manager has no such container, image, network, volume or secret.
func IsMissing(err error) bool { return err != nil && errs.KindOf(err) == errs.NotFound }
