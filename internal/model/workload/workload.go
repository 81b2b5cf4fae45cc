// Package workload defines a workload's description and status: how to start or find its tree, its address, its files
// and its state. The types are sent and stored as JSON, so their JSON names never change. The package does no I/O.
package workload

import (
	"cmp"
	"net/netip"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
)

// Kind tells whether drover started or adopted a tree.
type Kind string

const (
	Run   Kind = "run"   // drover started it, in namespaces and a cgroup of its own, under a keeper
	Adopt Kind = "adopt" // it was there already, in its host's namespaces
)

// Spec is the user's description of a workload. It outlasts its trees, and a move changes only its discovered volumes.
type Spec struct {
	Name    string   `json:"name"`
	Kind    Kind     `json:"kind"`
	Command []string `json:"command,omitempty"` // kind run: argv, looked up in PATH inside the root
	Env     []string `json:"env,omitempty"`     // kind run: KEY=value; PATH and HOME are set if absent, nothing else is inherited
	Dir     string   `json:"dir,omitempty"`     // kind run: working directory inside the root, default "/"
	User    string   `json:"user,omitempty"`    // kind run: USER[:GROUP], default 0:0; see UserName
	Rootfs  string   `json:"rootfs,omitempty"`  // kind run: directory or OCI image that becomes "/"; default the host's own "/"

	// UserName is User as it was given, if it contained a user or group name. The host that starts the tree sets it,
	// and replaces the names in User by their numbers there.
	UserName string `json:"user_name,omitempty"`

	// Address moves with the tree: "10.0.0.50/24" or an IPv6 prefix. Kind run: the tree has a network namespace of its
	// own, with this address on eth0. Kind adopt: an address that the host holds for the tree. "" means the host's network
	// as it is.
	Address string `json:"address,omitempty"`
	Gateway string `json:"gateway,omitempty"` // kind run with an address: default route, may be ""
	Link    string `json:"link,omitempty"`    // the host's interface the address lives on; default: the one with an address in the same subnet
	// Network names the cluster network that Address is in, as a single address: "10.88.0.5/32". If Address is "", the
	// record chooses one.
	Network string `json:"network,omitempty"`
	// Publish (kind run, with a Network) are the ports of all hosts that lead to the workload.
	Publish []Port `json:"publish,omitempty"`

	Volumes []Volume `json:"volumes,omitempty"` // discovered volumes come last
	// FindVolumes makes each move discover the tree's directories and carry them as volumes.
	FindVolumes bool `json:"find_volumes,omitempty"`

	// Jobs names the timer, socket and path units and the cron entries that follow the workload, besides those that its host
	// finds. An entry that ends in JobStays keeps a job from following.
	Jobs []string `json:"jobs,omitempty"`

	// Accepted lists the operator's decisions, each about one finding that would otherwise refuse a move or a protection.
	Accepted []string `json:"accepted,omitempty"`

	// ResetConnections lets every move reset the connections that cannot move with the tree.
	ResetConnections bool `json:"reset_connections,omitempty"`
	// Fallback says what a drain does if the workload cannot move live.
	Fallback Fallback `json:"fallback,omitempty"`

	// Init (kind run) starts the command under drover's init, which reaps orphans and forwards signals.
	Init bool `json:"init,omitempty"`
	// NoIOUring (kind run) disables io_uring, because a tree with a ring cannot be dumped.
	NoIOUring bool `json:"no_io_uring,omitempty"`

	// Tmp and Run (kind run) select the tree's /tmp and /run. See SeesMounts.
	Tmp Whose `json:"tmp,omitempty"`
	Run Whose `json:"run,omitempty"`

	// Limits (kind run) are the initial limits. A move carries the cgroup's current ones.
	Limits Limits `json:"limits,omitzero"`

	// Restart (kind run) says when drover starts the command again.
	Restart Restart `json:"restart,omitempty"`
	// Resolved (kind run) is set by the host that first starts the tree, if it has an image or a named user.
	Resolved *Resolved `json:"resolved,omitempty"`

	// Find names an adopted tree: exactly one of its fields is set.
	Find Find `json:"find,omitzero"`
	// Pod is set for a container of a pod.
	Pod *Pod `json:"pod,omitempty"`

	// Revision rises with each update, which keeps the epoch. The leader sets it.
	Revision uint64 `json:"revision,omitempty"`
}

// Unresolved returns the spec without what its first host has looked up.
func (s Spec) Unresolved() Spec {
	s.User, s.UserName, s.Resolved = cmp.Or(s.UserName, s.User), "", nil
	return s
}

// Volume is a host directory that the tree sees at Inside.
type Volume struct {
	Host   string `json:"host"`             // absolute, the same on every host
	Inside string `json:"inside"`           // absolute, below the root
	Shared bool   `json:"shared,omitempty"` // true: every host sees the same files (NFS, …), nothing is carried; false: carried with the tree
	// Found marks a discovered directory. It is not mounted; the tree sees it at the host's path.
	Found bool `json:"found,omitempty"`
	// ReadOnly keeps the tree from writing through its mount. Its host can still change the files.
	ReadOnly bool `json:"read_only,omitempty"`
}

// Shared returns the directories of the volumes whose files every host sees. Of a pod it returns their names.
func (s Spec) Shared() []string {
	if s.Pod != nil {
		return s.Pod.Claims
	}
	return s.dirs(true)
}

// Carried returns the directories of the volumes whose files move with the tree.
func (s Spec) Carried() []string { return s.dirs(false) }

// KeepsFiles reports whether the tree can write files that outlast it: volumes, claims, or a root of its own. Its output
// does not count. Nor does the writable layer of a pod's container, which every restart discards.
func (s Spec) KeepsFiles() bool {
	if s.Pod != nil {
		return len(s.Volumes)+len(s.Pod.Claims)+len(s.Pod.Copies) > 0
	}
	return len(s.Volumes) > 0 || s.Traits().OwnRoot
}

func (s Spec) dirs(shared bool) (dirs []string) {
	for _, v := range s.Volumes {
		if v.Shared == shared {
			dirs = append(dirs, v.Host)
		}
	}
	return dirs
}

// Find says which running tree to adopt.
type Find struct {
	Pid    int    `json:"pid,omitempty"`    // the root's pid on the host
	Cgroup string `json:"cgroup,omitempty"` // cgroup v2 path below the mount point; its topmost process is the root
	Unit   string `json:"unit,omitempty"`   // systemd unit
	// Container has the form manager:name or manager:id, such as "podman:web".
	Container string `json:"container,omitempty"`
}

// State is a workload's state on its host.
type State string

const (
	Starting  State = "starting"
	Running   State = "running"
	Stopped   State = "stopped"   // every process stopped as by SIGSTOP, can be continued
	Migrating State = "migrating" // running, and being copied
	HeldState State = "held"      // frozen by a migration or by probation
	Fenced    State = "fenced"    // a source left stopped after COMMIT: the tree lives elsewhere, continuing it needs --force
	Exited    State = "exited"
	Lost      State = "lost"   // it went down with its host, or its host does not have it
	Silent    State = "silent" // its host does not report, so it may or may not be running
)

// Status is a host's report on one workload.
type Status struct {
	Name      string          `json:"name"`
	Spec      Spec            `json:"spec"`
	Epoch     migration.Epoch `json:"epoch"`
	State     State           `json:"state"`
	Pid       int             `json:"pid,omitempty"`       // the root's pid as the host sees it
	Processes int             `json:"processes,omitempty"` // of the tree, zombies included
	Threads   int             `json:"threads,omitempty"`
	RSS       int64           `json:"rss,omitempty"`   // Memory.Distinct
	Apart     int64           `json:"apart,omitempty"` // Memory.Apart
	Cgroup    string          `json:"cgroup,omitempty"`
	Migration migration.ID    `json:"migration,omitempty"` // the migration it is part of
	ExitCode  *int            `json:"exit_code,omitempty"` // state exited: 0..255
	Signal    int             `json:"signal,omitempty"`    // state exited: the signal that ended it, 0 if none
	Started   time.Time       `json:"started,omitzero"`
	Exited    time.Time       `json:"exited,omitzero"`
	// CPU is the tree's CPU usage during the last seconds, in per cent of one processor.
	CPU int `json:"cpu_percent,omitempty"`
	// KeepStopped lists the processes that were already stopped when the whole tree was stopped, by their pids in the
	// tree's namespace.
	KeepStopped []int `json:"-"`
	// Unit is the systemd unit that the host keeps for the tree, which may run outside it. Only that host knows it.
	Unit string `json:"-"`
	// Trouble describes a problem with the tree that its host keeps retrying, or is "".
	Trouble      string    `json:"trouble,omitempty"`
	TroubleSince time.Time `json:"trouble_since,omitzero"` // when it was first seen since the worker started
	// Filling says that a recovered tree runs, but does not have all its memory yet. The tree is lost if the remaining
	// memory cannot be read.
	Filling bool `json:"filling,omitempty"`
	// Root is the directory on its host that has the tree's own copy of its root file system, "" if it has none.
	Root string `json:"root,omitempty"`
	// Points is the status of restore points, or nil if none are taken.
	Points *Points `json:"points,omitempty"`
	// Pinned is set if the service is kept from starting at boot because the workload is protected.
	Pinned bool `json:"pinned,omitempty"`
	// OutputHeld says that the workload's outgoing packets are held back until a restore point covers them.
	OutputHeld bool `json:"output_held,omitempty"`
	// Abandoned is set for a migration's source whose workload has moved on to a later epoch without it. A rollback
	// then fences the tree instead of resuming it.
	Abandoned bool `json:"abandoned,omitempty"`
	// KeptUntil is set for a fenced tree that a move has kept because its copy on the target died. It is removed then.
	KeptUntil time.Time `json:"kept_until,omitzero"`
	// Restartable is set if the tree has ended and its host is free to start another.
	Restartable bool `json:"restartable,omitempty"`
	// End says how the tree has ended, and Last how the one before it did.
	End  *End `json:"end,omitempty"`
	Last *End `json:"last,omitempty"`
	// AsksToStart is set after a boot, if the workload is to start as soon as the record confirms its owner.
	AsksToStart bool `json:"asks_to_start,omitempty"`
	// Stale names programs and libraries that the tree maps, and that its host has replaced or has in another version.
	Stale []string `json:"stale,omitempty"`
	// Jobs names the jobs that follow the workload.
	Jobs []string `json:"jobs,omitempty"`
	// Closed lists the ports that drover keeps closed for it.
	Closed []ClosedPort `json:"closed,omitempty"`
	// Project is set for a container of a compose project.
	Project *Project `json:"project,omitempty"`
	// Notes are the host's findings about a workload that it has just started.
	Notes []string `json:"notes,omitempty"`
}

// Points is the owner's report on a protected workload's restore points.
type Points struct {
	Every time.Duration `json:"every_ns"` // the requested interval
	// Newest is the time of the newest point that is complete on some host, or zero. Late names the hosts that lack it.
	Newest time.Time     `json:"newest,omitzero"`
	Pause  time.Duration `json:"pause_ns,omitempty"` // how long the newest point paused the tree
	Sent   int64         `json:"sent,omitempty"`     // bytes, of changes
	// Stops counts how often the tracker has held up a process in the rounds of that point, for Stopped in all.
	Stops   int           `json:"stops,omitempty"`
	Stopped time.Duration `json:"stopped_ns,omitempty"`
	// Late explains why a newer point is overdue, or is "".
	Late string `json:"late,omitempty"`
	// Missed counts the attempts at a point that have failed since the last success.
	Missed int `json:"missed,omitempty"`
	// Covered says that the newest point includes the workload's connections, and reflects everything that their peers
	// have received.
	Covered bool `json:"covered,omitempty"`
	// Order is the number of the coordinators' order under which the host takes restore points.
	Order uint64 `json:"order,omitempty"`
	// Failing has the hosts of the order that did not store the last point that was offered to them.
	Failing map[string]Failures `json:"failing,omitempty"`
}

// Failures says how many points in a row a host has not stored, and why it did not store the last.
type Failures struct {
	Count int    `json:"count"`
	Why   string `json:"why"`
}

// Memory returns the tree's memory usage.
func (s Status) Memory() Memory { return Memory{Distinct: s.RSS, Apart: s.Apart} }

var nameForm = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`) })

// ValidName checks a workload's or host's name. It must be a DNS label, so that it is safe in paths, cgroups and
// principals.
func ValidName(what, s string) error {
	if !nameForm().MatchString(s) {
		return errs.New(errs.Invalid, "%q cannot name a %s: use 1 to 63 of a-z, 0-9 and -, not beginning or ending with -", s, what)
	}
	return nil
}

// Validate returns the first problem in a spec. It inspects no files or processes.
func (s Spec) Validate() error { return cmp.Or(s.ValidateStored(), s.checkSize()) }

// ValidateStored is Validate for the spec of a workload that exists. An earlier release may have accepted any size.
func (s Spec) ValidateStored() error {
	if err := ValidName("service", s.Name); err != nil {
		return err
	}
	if err := s.checkPod(); err != nil {
		return err
	}
	switch s.Kind {
	case Run:
		if len(s.Command) == 0 && s.Rootfs == "" || len(s.Command) > 0 && s.Command[0] == "" { // an image may have one
			return errs.New(errs.Invalid, "service %s has no command", s.Name).WithNext("put it after --, as in `drover run %s -- redis-server`", s.Name)
		}
		if s.Find != (Find{}) {
			return errs.New(errs.Invalid, "service %s cannot be both started and adopted", s.Name)
		}
	case Adopt:
		if err := cmp.Or(s.Find.validate(s.Name), s.checkContainer()); err != nil {
			return err
		}
		if len(s.Command) > 0 || s.Rootfs != "" || s.Init {
			return errs.New(errs.Invalid, "service %s is adopted: it has its command, root and first process already", s.Name)
		}
		for _, v := range s.Volumes {
			if v.ReadOnly {
				return errs.New(errs.Invalid, "service %s is adopted: drover does not mount %s, and so cannot make it read-only", s.Name, v.Host)
			}
			if v.Host != v.Inside {
				return errs.New(errs.Invalid, "service %s is adopted: it sees %s where its host has it, not at %s", s.Name, v.Host, v.Inside)
			}
		}
	default:
		return errs.New(errs.Invalid, "service %s has unknown kind %q", s.Name, s.Kind)
	}
	for what, p := range map[string]string{"--rootfs": s.Rootfs, "--dir": s.Dir} {
		if p != "" && (!path.IsAbs(p) || path.Clean(p) != p) {
			return errs.New(errs.Invalid, "service %s: %s %q is not a clean absolute path", s.Name, what, p)
		}
	}
	if err := s.checkNetwork(); err != nil {
		return err
	}
	if s.Address != "" {
		if _, err := netip.ParsePrefix(s.Address); err != nil {
			return errs.New(errs.Invalid, "service %s: address %q is not of the form 10.0.0.50/24", s.Name, s.Address)
		}
	}
	if s.Gateway != "" {
		if _, err := netip.ParseAddr(s.Gateway); err != nil {
			return errs.New(errs.Invalid, "service %s: gateway %q is not an IP address", s.Name, s.Gateway)
		}
	}
	for _, v := range s.Volumes {
		for _, p := range []string{v.Host, v.Inside} {
			if !path.IsAbs(p) || path.Clean(p) != p || p == "/" {
				return errs.New(errs.Invalid, "service %s: volume path %q is not a clean absolute path below /", s.Name, p)
			}
		}
	}
	if err := s.CheckFound(); err != nil {
		return err
	}
	if err := s.checkOwnDirs(); err != nil {
		return err
	}
	if err := cmp.Or(s.checkLimits(), s.checkRestart(), s.checkFallback(), s.checkJobs(), s.checkDecisions()); err != nil {
		return err
	}
	for _, e := range s.Env {
		if k, _, ok := strings.Cut(e, "="); !ok || k == "" {
			return errs.New(errs.Invalid, "service %s: environment %q is not of the form KEY=value", s.Name, e)
		}
	}
	return nil
}

func (f Find) validate(name string) error {
	n := 0
	for _, set := range []bool{f.Pid != 0, f.Cgroup != "", f.Unit != "", f.Container != ""} {
		if set {
			n++
		}
	}
	switch {
	case n != 1:
		return errs.New(errs.Invalid, "service %s: say what to adopt by exactly one of --pid, --cgroup, --unit and --container", name)
	case f.Pid < 0:
		return errs.New(errs.Invalid, "service %s: pid %d is negative", name, f.Pid)
	}
	return nil
}

// Text says how the tree was named, such as "unit nginx". It returns "" if f is empty.
func (f Find) Text() string {
	switch {
	case f.Container != "":
		return "container " + f.Container
	case f.Unit != "":
		return "unit " + f.Unit
	case f.Cgroup != "":
		return "cgroup " + f.Cgroup
	case f.Pid != 0:
		return "pid " + strconv.Itoa(f.Pid)
	}
	return ""
}
