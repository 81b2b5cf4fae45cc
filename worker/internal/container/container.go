// Package container drives container managers, so that they still know a container after drover has moved it.
//
// On the source the manager is only disarmed and asked for its records; drover dumps the tree itself. On the target the
// manager creates the container from the records, and a descendant of its monitor starts CRIU: package standin for podman,
// and package seat for docker and for pods.
//
// Manager hides the differences between podman*.go, docker*.go and kube*.go. bundle.go and arrival.go rely only on the OCI bundle
// and overlayfs.
package container

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container/criushim"
)

// Manager runs containers on this host. Every method except Import is idempotent, also across a crash.
type Manager interface {
	// Inspect finds a container by its name or id; errs.NotFound if there is none. It waits for a restore to end.
	Inspect(ctx context.Context, name string) (Container, error)
	// Examine returns what a running container needs from a target, and what prevents any move.
	Examine(ctx context.Context, id string, spec workload.Spec) (Report, error)
	// CheckTarget returns what prevents an incoming container from running here. It changes nothing.
	CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]Finding, error)
	// Plan returns the record for an incoming container, without creating anything. It refuses one that is already
	// here.
	Plan(ctx context.Context, inv workerapi.Inventory) (Container, error)

	// Disarm stops the container from being restarted after an exit or a boot.
	Disarm(ctx context.Context, id string) error
	// BlockStarts also prevents manual starts. Import bars the container that it creates.
	BlockStarts(c Container) error
	// Rearm undoes Disarm and Bar, including a Disarm on the container's previous host. It returns the restart policy:
	// "always", "on-failure" or "no". A missing container is not an error.
	Rearm(ctx context.Context, id string) (restart string, err error)
	// Start starts a container that has ended.
	Start(ctx context.Context, id string) error

	// HasImage reports whether the image of that id is here. SaveImage writes it for another host's LoadImage.
	HasImage(ctx context.Context, id string) (bool, error)
	SaveImage(ctx context.Context, id string, to io.Writer) error
	LoadImage(ctx context.Context, id string, from io.Reader) error

	// Export returns the records of a disarmed container. It does not touch the tree.
	Export(ctx context.Context, c Container, dir criushim.Dir) (Records, error)
	// Import creates a disarmed container from records, and returns once its runtime waits for the tree. Remove undoes
	// it, even after an error.
	Import(ctx context.Context, c Container, r Records, dir criushim.Dir) (*Arrival, error)
	// Remove removes a container whose tree is dead, and the named volumes that were made for it.
	Remove(ctx context.Context, c Container, dir criushim.Dir) error
}

// For returns the manager named by a valid workload.Spec.
func For(name string) Manager { return RestorerFor(name) }

// Runner is a Manager with what a container needs between moves.
type Runner interface {
	Manager
	// Names returns the names of all containers, by id.
	Names(ctx context.Context) (map[string]string, error)
	// StartDisarmed lifts a container's bar and starts it. It stays disarmed.
	StartDisarmed(ctx context.Context, id string) error
	// Stop ends a container, if it is there.
	Stop(ctx context.Context, id string) error
	// Restart ends a container and starts it again. A grace of 0 is the container's own.
	Restart(ctx context.Context, id string, grace time.Duration) error
}

// Restorer is a Runner with what arrivals, checkpoints and restore points need.
type Restorer interface {
	Runner
	// Settle returns when the manager can be asked about an imported container whose tree was released.
	Settle(ctx context.Context, c Container) error
	// Save is Export for a container that is armed, and stays so.
	Save(ctx context.Context, c Container, dir criushim.Dir) (Records, error)
	// Create is Import without a tree: the container has its staged files, and has not been started.
	Create(ctx context.Context, c Container, r Records, dir criushim.Dir) (Container, error)
	// Displace removes a container that has ended, if there is one. It keeps its writable layer and its log in a new
	// directory of store, and returns that.
	Displace(ctx context.Context, id, store string, dir criushim.Dir) (aside string, err error)
	// Layers returns the directories of an image's layers, the top one first. It may make them below spare.
	Layers(ctx context.Context, image, spare string) ([]string, error)
}

// RestorerFor is For as a Restorer.
func RestorerFor(name string) Restorer {
	switch name {
	case workload.Docker:
		return docker{}
	case workload.Kube:
		return kube{}
	}
	return podman{}
}

// Container says where a container has its parts on this host. It is stored in the workload's record.
type Container struct {
	ID      string `json:"id"`
	Image   string `json:"image"`
	Runtime string `json:"runtime"`
	Pid     int    `json:"pid,omitempty"`   // of its first process, 0 unless it runs
	Bundle  string `json:"bundle"`          // has the runtime's config.json
	Layer   string `json:"layer,omitempty"` // the upper directory of its root
	Log     string `json:"log,omitempty"`   // its output, if that is a file which goes when the container is removed
	Shm     string `json:"shm,omitempty"`   // where the manager has mounted its /dev/shm

	// Set for docker:
	Manager     string   `json:"manager,omitempty"`
	Name        string   `json:"name,omitempty"`
	Home        string   `json:"home,omitempty"` // the manager's directory for it, on a disk
	Networks    []string `json:"networks,omitempty"`
	Definitions []string `json:"definitions,omitempty"` // the files of its compose project
	// Pod is set for a container of a pod, as are Manager, Name and Home.
	Pod *Pod `json:"pod,omitempty"`

	Monitor int    `json:"-"` // the parent of its first process
	IDFile  string `json:"-"` // where its unit reads which container to stop

	Restart       string    `json:"-"` // its policy: "always", "on-failure" or "no"
	Restarts      int       `json:"-"` // by that policy, since somebody last started it
	Restarting    bool      `json:"-"` // that policy is about to start it
	StoppedByUser bool      `json:"-"`
	ExitCode      int       `json:"-"` // of its last tree; 128 and more stand for a signal
	OutOfMemory   bool      `json:"-"`
	AutoRemove    bool      `json:"-"` // the manager removes it when it ends
	Finished      time.Time `json:"-"` // when its last tree ended

	StopSignal  StopSignal    `json:"-"`
	StopTimeout time.Duration `json:"-"` // after which its manager kills it

	// Set for a container that moved or is moving here:
	Store string                  `json:"store,omitempty"` // the manager's directory on a disk
	Made  []string                `json:"made,omitempty"`  // named volumes that this host did not have
	Unit  workerapi.ContainerUnit `json:"unit,omitzero"`
	// Brought are the secrets that this host did not have.
	Brought []string `json:"brought_secrets,omitempty"`
	// HostFiles has a digest for each HostFile that this host did not have, by its path, and "" for a directory.
	HostFiles map[string]string `json:"host_files,omitempty"`
	// Planned is its ID until a manager that chooses ids has created it. Replaces is the container that gives way to it.
	Planned  string `json:"planned,omitempty"`
	Replaces string `json:"-"`
	// Cgroup is below the mount point, and set once such a manager has created it.
	Cgroup string `json:"-"`
}

// IsPlanned reports whether c has an ID that only stands for the one which its manager will choose.
func (c Container) IsPlanned() bool { return c.Planned != "" && c.ID == c.Planned }

// Keep gives what Inspect has returned what only drover knows of the container, or of the one before it.
func (c *Container) Keep(was Container) {
	c.Store, c.Made, c.Brought, c.HostFiles, c.Planned, c.Unit = was.Store, was.Made, was.Brought, was.HostFiles, was.Planned, was.Unit
}

// Records are the data from which a target's manager creates the container.
type Records struct {
	Files   map[string][]byte            `json:"files"` // the manager's own
	Restart string                       `json:"restart,omitempty"`
	Labels  map[string]map[string]string `json:"labels,omitempty"` // of its named volumes
	Secrets map[string]Secret            `json:"secrets,omitempty"`
	Streams Streams                      `json:"streams"`
	Unit    []UnitFile                   `json:"unit,omitempty"`

	HostFiles []HostFile `json:"host_files,omitempty"`
}

// Report is what Examine has found.
type Report struct {
	Needs   workerapi.Container
	Volumes []string // the directories of its named volumes, sorted
	Binds   []Bind   // what it has mounted of its host's files
	Monitor int      // the process that has the other ends of its standard streams
	Remarks []Finding

	Neighbours []Neighbour
	Mates      []Peer
	// Renumbered says that it gets another address on a target, so its connections with other workloads cannot move.
	Renumbered bool
}

// Peer is another running container that belongs on one host with a container.
type Peer struct {
	ID, Name string
	Why      string // what both do
	Needed   bool   // neither may move without the other
}

// Neighbour is another running container in one of a container's networks.
type Neighbour struct{ ID, Name, Network string }

// Bind is a file or directory of the host that a container has mounted.
type Bind struct {
	Host, Inside string
	Carried      bool
}

// Finding is a finding for the doctor. Without a Mend it only informs.
type Finding struct {
	Refuses      bool
	Detail, Mend string
	Live         bool // it refuses only what needs a dump
}

type remarks []Finding

func (r *remarks) refuse(fix, format string, args ...any) {
	*r = append(*r, Finding{Refuses: true, Detail: fmt.Sprintf(format, args...), Mend: fix})
}

func (r *remarks) note(fix, format string, args ...any) {
	*r = append(*r, Finding{Detail: fmt.Sprintf(format, args...), Mend: fix})
}

// onlyLive returns the remarks as ones that do not refuse a cold move.
func (r remarks) onlyLive() remarks {
	for i := range r {
		r[i].Live = true
	}
	return r
}

// ColdRefusal is Refusal for what needs no dump.
func ColdRefusal(all []Finding) error {
	return Refusal(slices.DeleteFunc(slices.Clone(all), func(r Finding) bool { return r.Live }))
}

// Refusal returns the first remark that refuses as an error, nil if none does.
func Refusal(all []Finding) error {
	for _, r := range all {
		if r.Refuses {
			return errs.New(errs.Refused, "%s", r.Detail).WithNext("%s", r.Mend)
		}
	}
	return nil
}

var (
	idForm  = regexp.MustCompile(`[0-9a-f]{64}`)
	runtime = regexp.MustCompile(`^(/[\w/.-]+/)?(crun|runc)$`)
)

// IDIn returns the id of the container that has this cgroup, "" if it is no container's.
func IDIn(cgroup string) string {
	all := idForm.FindAllString(cgroup, -1)
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1]
}

// check rejects values from a source that are unsafe in a path or on a command line.
func check(c *workerapi.Container) error {
	if c == nil || c.ID == "" || IDIn(c.Cgroup) != c.ID || filepath.Clean("/"+c.Cgroup) != c.Cgroup ||
		c.Image == "" || IDIn(c.Image) != c.Image || !runtime.MatchString(c.Runtime) || strings.HasPrefix(c.Name, "-") || IDIn(c.Origin) != c.Origin ||
		unitOf(c.Unit.Cgroup) != c.Unit {
		return errs.New(errs.Invalid, "the source's description of the container is not valid").
			WithNext("run the same release of drover on both hosts")
	}
	return nil
}
