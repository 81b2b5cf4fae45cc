package manager

import (
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/compose"
	"drover/worker/tree/cgroup"
)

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

	// NetworkOwner is the id of the container whose network namespace this one joins, or "".
	NetworkOwner string `json:"network_owner,omitempty"`

	// Set for docker. podman has a Name too, except in the records of earlier releases.
	Manager     string   `json:"manager,omitempty"`
	Name        string   `json:"name,omitempty"`
	Home        string   `json:"home,omitempty"` // the manager's directory for it, on a disk
	Networks    []string `json:"networks,omitempty"`
	Definitions []string `json:"definitions,omitempty"` // the files of its compose project
	// Compose is zero unless the container runs a service of a compose project.
	Compose compose.Service `json:"compose,omitzero"`
	// Pod is set for a container of a pod, as are Manager, Name and Home.
	Pod *Pod `json:"pod,omitempty"`

	Monitor int    `json:"-"` // the parent of its first process
	IDFile  string `json:"-"` // where its unit reads which container to stop

	Restart       string    `json:"-"` // its policy: "always", "on-failure" or "no"
	Restarts      int       `json:"-"` // by that policy, since somebody last started it
	Restarting    bool      `json:"-"` // that policy is about to start it
	Ending        bool      `json:"-"` // its tree has ended, and docker has not noticed that yet
	StoppedByUser bool      `json:"-"`
	ExitCode      int       `json:"-"` // of its last tree; 128 and more stand for a signal
	StartError    string    `json:"-"` // why docker could not start it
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
	// Planned is a made-up id, which serves as ID until a manager that chooses ids (docker) has created the container.
	// Replaces is the id of a stopped container of this host that has to be removed first.
	Planned  string `json:"planned,omitempty"`
	Replaces string `json:"-"`
	// Cgroup is the container's cgroup, relative to the cgroup mount. docker and kube set it once the container exists.
	Cgroup string `json:"-"`
}

// IsPlanned reports whether c still has its made-up id, because the manager has not created it yet.
func (c Container) IsPlanned() bool { return c.Planned != "" && c.ID == c.Planned }

// IsManagers reports whether a path is in the manager's directory for the container, or for its network's owner.
func (c Container) IsManagers(path string) bool {
	return strings.Contains(path, c.ID) || c.NetworkOwner != "" && strings.Contains(path, "/"+c.NetworkOwner+"/")
}

// Keep copies the fields that only drover knows from an earlier description into c, which comes fresh from
// Runner.Inspect.
func (c *Container) Keep(was Container) {
	c.Store, c.Made, c.Brought, c.HostFiles, c.Planned, c.Unit = was.Store, was.Made, was.Brought, was.HostFiles, was.Planned, was.Unit
}

var (
	idForm      = regexp.MustCompile(`[0-9a-f]{64}`)
	runtimeName = regexp.MustCompile(`^(/[\w/.-]+/)?(crun|runc)$`)
)

// IDIn returns the id of the container that has this cgroup, "" if it is no container's.
func IDIn(cgroup string) string {
	all := idForm.FindAllString(cgroup, -1)
	if len(all) == 0 {
		return ""
	}
	return all[len(all)-1]
}

// Validate rejects values from a source that are unsafe in a path or on a command line.
func Validate(c *workerapi.Container) error {
	if c == nil || c.ID == "" || IDIn(c.Cgroup) != c.ID || filepath.Clean("/"+c.Cgroup) != c.Cgroup ||
		c.Image == "" || IDIn(c.Image) != c.Image || !runtimeName.MatchString(c.Runtime) || strings.HasPrefix(c.Name, "-") || IDIn(c.Origin) != c.Origin ||
		UnitOf(c.Unit.Cgroup) != c.Unit {
		return errs.New(errs.Invalid, "the source's description of the container is not valid").
			WithNext("run the same release of drover on both hosts")
	}
	return nil
}

// IsKnownRuntime reports whether a name or path is that of crun or runc.
func IsKnownRuntime(runtime string) bool { return runtimeName.MatchString(runtime) }

// LivesIn reports whether a process lives in the container with that id.
func LivesIn(pid int, id string) bool {
	first, err := proc.Stat(pid)
	group, _ := cgroup.Of(strconv.Itoa(pid)) // one that has ended has none
	return pid != 0 && err == nil && (!first.Zombie() || first.Threads > 1) && IDIn(group) == id
}

// Pod says where the pod of a container has its parts on this host.
type Pod struct {
	UID string `json:"uid"`
	Dir string `json:"dir"` // the kubelet's
	// Sandbox is the id of the pause container, which holds the pod's namespaces. Pid is the pause process.
	Sandbox string `json:"sandbox"`
	Pid     int    `json:"pid"`
	Logs    string `json:"logs"` // the directory of this container's
	// Dirs are the host's paths of the pod's /dev/shm and of its emptyDir volumes.
	Dirs []string `json:"dirs,omitempty"`
	// Volumes are this host's side of workload.Pod.Copies, in the same order. They are set in a move.
	Volumes []PodVolume `json:"volumes,omitempty"`
}

// Namespace returns the path of one of the pod's namespaces, such as "net", or "" if the sandbox has ended.
func (p Pod) Namespace(kind string) string {
	if !LivesIn(p.Pid, p.Sandbox) {
		return ""
	}
	return proc.Path(p.Pid, "ns/"+kind)
}
