package api

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// Inventory is what a tree has and a target must offer. All lists are bounded (10,000 files, 4,096 processes) and
// Truncated says when one was cut.
type Inventory struct {
	Workload   string          `json:"workload"`
	Host       string          `json:"host"`
	Spec       workload.Spec   `json:"spec"`
	Epoch      migration.Epoch `json:"epoch"`
	Engine     engine.Features `json:"engine"`
	CPU        CPU             `json:"cpu"`
	Processes  []Process       `json:"processes"`
	Files      []File          `json:"files"`     // open or mapped, outside volumes that are carried
	Listeners  []Listener      `json:"listeners"` // with the host's network only
	OwnPidNS   bool            `json:"own_pid_ns"`
	OwnNetNS   bool            `json:"own_net_ns"`
	OwnIPCNS   bool            `json:"own_ipc_ns"`
	OwnMountNS bool            `json:"own_mount_ns"`
	MAC        string          `json:"mac,omitempty"` // that answers for the workload's address now
	RSS        int64           `json:"rss"`           // workload.Memory.Apart
	Dirty      int64           `json:"dirty"`         // bytes carried in volumes
	Options    engine.Options  `json:"options"`
	Findings   []Finding       `json:"findings"` // the source's own: userfaultfd, terminals, …
	Truncated  bool            `json:"truncated,omitempty"`
	// StoppedPids lists the processes that a signal had stopped before the operation began, by their pids in the tree's
	// own pid namespace.
	StoppedPids []int `json:"stopped_pids,omitempty"`
	// Paused says that drover has left the tree stopped, so that it has to arrive stopped. KeepStopped are then those of
	// StoppedPids that `drover continue` leaves alone.
	Paused      bool  `json:"left_stopped,omitempty"`
	KeepStopped []int `json:"keep_stopped,omitempty"`
	// Started is Status.Started, which a live move keeps.
	Started time.Time `json:"started,omitzero"`
	// Format is the source's protocol.Current.
	Format int `json:"format,omitempty"`
	// Carried are the directories of the volumes that are carried, by their path on the host.
	Carried map[string]Origin `json:"carried,omitempty"`
	// Weights is the disk usage in bytes of each copied volume, by host path. Dirty is their sum.
	Weights  map[string]int64 `json:"weights,omitempty"`
	Distinct int64            `json:"distinct,omitempty"` // workload.Memory.Distinct; 0 means equal to RSS
	// Unit is the systemd service that the tree was adopted from. The target's systemd takes it over.
	Unit string `json:"unit,omitempty"`
	// UnitOutline says what a target that lacks Unit, or has other files of it, needs to know.
	UnitOutline UnitOutline `json:"unit_outline,omitzero"`
	// Packages has the versions of the packages that it needs, as they were when it was started, by their names.
	Packages map[string]string `json:"packages,omitempty"`
	// Boots is true if the source starts Unit at boot. The target will then do the same.
	Boots bool `json:"boots,omitempty"`
	// Hardening lists the sandboxing settings of Unit. DeniesWriteExec is set for a tree with MemoryDenyWriteExecute=.
	Hardening       []string `json:"hardening,omitempty"`
	DeniesWriteExec bool     `json:"memory_deny_write_execute,omitempty"`
	// Protected says that the workload has restore points: no boot of the target may start its unit. A coordinator sets
	// it.
	Protected bool `json:"protected,omitempty"`
	// Container is set if the tree is a container.
	Container *Container `json:"container,omitempty"`
	// Settings are what was set on the tree; Accounts are the source's names for its users and groups.
	Settings Settings `json:"settings,omitzero"`
	Accounts Accounts `json:"accounts,omitzero"`
	// Needs are kinds of memory that the tree has, or may have, and that older kernels lack.
	Needs []string `json:"needs,omitempty"`
	// Nameless are the paths that programs of the tree had before they were replaced or deleted.
	Nameless []string `json:"nameless,omitempty"`
	// Copies says that the tree cannot move without copies of its programs (package programs).
	Copies bool  `json:"programs_that_come_along,omitempty"`
	Root   *Root `json:"root,omitempty"` // nil unless the root can be copied
	// Lends has the meaning of Copies, for an adopted tree.
	Lends bool `json:"programs_that_are_lent,omitempty"`
	// OwnRoot is true if the tree has a private root, which no directory on the target can replace.
	OwnRoot bool `json:"own_root,omitempty"`
	// Mounts lists the host mount points that the tree uses and the target must have too, outermost first.
	Mounts []string `json:"mounts,omitempty"`
	// HostServices names the services of its host, such as SSSD, to which the tree will connect anew.
	HostServices []string `json:"host_services,omitempty"`
	// Terminals lists the host pseudo-terminals that the tree has open, such as "/dev/pts/3".
	Terminals []string `json:"terminals,omitempty"`
	// Found lists the tree's discovered directories. All other fields treat them as volumes.
	Found []FoundVolume `json:"found,omitempty"`
	// Configuration comes only from a host of protocol.Previous, and is ignored.
	Configuration *Configuration `json:"configuration,omitempty"`
	// Attached outlines the workload's start files and jobs, as an attached.Bundle in JSON. Jobs names the jobs.
	Attached []byte   `json:"attached,omitempty"`
	Jobs     []string `json:"jobs_that_follow,omitempty"`
	// Local outlines the host's files that could go with the workload besides its volumes, as a local.Outline in JSON.
	Local []byte `json:"local,omitempty"`
	// SingleFiles lists the host paths of the copied volumes that are single files rather than directories.
	SingleFiles []string `json:"volumes_that_are_files,omitempty"`
	// Links are the other paths by which the tree reaches its volumes. Access says who can reach the volumes.
	Links  []VolumeLink `json:"links_to_volumes,omitempty"`
	Access VolumeAccess `json:"access,omitzero"`
	// Servers are those of its own host that it has connected to.
	Servers []LocalServer `json:"local_servers,omitempty"`
	// Firewall says who can reach the tree, as a firewall.Access in JSON. KeepsOut says that this is not everybody.
	Firewall []byte `json:"firewall,omitempty"`
	KeepsOut bool   `json:"keeps_out,omitempty"`
	// SharesAddress says that remote clients are connected to a container's published ports at another workload's address.
	SharesAddress bool `json:"shares_address,omitempty"`
	// SetAddresses are the IP addresses that other members of the workload's set bring into the target's network. A
	// coordinator sets them.
	SetAddresses []string `json:"set_addresses,omitempty"`
	// Members has the epochs of the other workloads that move with it, by their names. A coordinator sets it.
	Members map[string]migration.Epoch `json:"members,omitempty"`
	// Uses names the workloads of its host of which the tree is a client. After names those whose units systemd starts
	// before the tree's.
	Uses  []string `json:"uses,omitempty"`
	After []string `json:"after,omitempty"`
	// Installed lists the files that a host needs of its own to start the workload again: its programs, and its unit if
	// that is a package's. A coordinator sets MustRestart to have a target refuse if it lacks one of them, or a user.
	Installed   []string `json:"installed,omitempty"`
	MustRestart bool     `json:"must_restart,omitempty"`
	// Sockets are the paths of the tree's unix sockets in directories that do not move with it.
	Sockets []string `json:"sockets,omitempty"`
	// Network outlines the firewall rules, links, addresses and routes that the tree has added to its network namespace, as
	// a netstate.State in JSON.
	Network []byte `json:"network,omitempty"`
	// OwnListeners are the listeners in the tree's own network namespace. ColdFindings are the source's findings that
	// apply only to a cold move. Cold is true if this inventory is the result of ForCold.
	OwnListeners []Listener `json:"own_listeners,omitempty"`
	ColdFindings []Finding  `json:"cold_findings,omitempty"`
	Cold         bool       `json:"cold,omitempty"`

	ReleaseMarks
}

// UnitOutline describes a service's unit on its source.
type UnitOutline struct {
	// File defines the unit, and Cgroup is where it runs, below the mount point. Both are set only if File can come along.
	File   string `json:"file,omitempty"`
	Cgroup string `json:"cgroup,omitempty"`
	// Requires lists the services without which it does not start.
	Requires []string `json:"requires,omitempty"`
	// SetBy has the file that sets a line of Inventory.Hardening, by the name of the setting. It omits the files of packages.
	SetBy map[string]string `json:"set_by,omitempty"`
}

// StaysStopped returns the processes that stay stopped when the tree is continued.
func (i Inventory) StaysStopped() []int {
	if i.Paused {
		return i.KeepStopped
	}
	return i.StoppedPids
}

// Replaces reports whether the move takes the place of a workload that the target lists: an earlier copy of this one, or of
// another member. If that copy still has processes, the check of its own name objects.
func (i Inventory) Replaces(w workload.Status) bool {
	epoch, isMember := i.Members[w.Name]
	return w.Name == i.Workload || isMember && w.Epoch <= epoch
}

// Memory returns the tree's memory size.
func (i Inventory) Memory() workload.Memory {
	return workload.Memory{Distinct: cmp.Or(i.Distinct, i.RSS), Apart: i.RSS}
}

// Kinds of memory and other state in Inventory.Needs.
const (
	Droppable       = "droppable"         // mmap's MAP_DROPPABLE
	Guarded         = "guarded"           // madvise's MADV_GUARD_INSTALL
	ExecSealed      = "exec-sealed"       // a memfd with F_SEAL_EXEC
	WriteExecDenied = "write-exec-denied" // prctl's PR_SET_MDWE
	Merged          = "merged"            // prctl's PR_SET_MEMORY_MERGE
	Sealed          = "sealed"            // mseal

	LimitedSpeculation = "limited-speculation" // prctl's PR_SET_SPECULATION_CTRL
	TaskState          = "task-state"          // state of package taskstate or a steered SO_REUSEPORT group, which a host of protocol.Previous loses
)

// Ring begins the entry of Inventory.Needs for an io_uring. The rest describes the source's, as an iouring.Kernel.
const Ring = "io_uring "

// HasRing reports whether the tree has an io_uring.
func (i Inventory) HasRing() bool {
	return slices.ContainsFunc(i.Needs, func(need string) bool { return strings.HasPrefix(need, Ring) })
}

// CPU describes a host's CPU.
type CPU struct {
	Vendor   string   `json:"vendor"`
	Model    string   `json:"model"`
	Features []string `json:"features"` // /proc/cpuinfo's flags, sorted
	// VectorBytes is the length of the SVE registers that a new program gets on arm64. It is 0 if unknown or absent.
	VectorBytes int `json:"vector_bytes,omitempty"`
}

// Process is one process of a tree.
type Process struct {
	Pid    int    `json:"pid"`  // in the tree's pid namespace
	Host   int    `json:"host"` // its pid as the host sees it
	TIDs   []int  `json:"tids"` // in the tree's pid namespace
	UID    int    `json:"uid"`
	State  string `json:"state"` // /proc/PID/stat's letter
	Comm   string `json:"comm"`
	Caps   uint64 `json:"caps,omitempty"`   // permitted capabilities, by bit (capabilities(7))
	Bounds uint64 `json:"bounds,omitempty"` // its bounding set, likewise: what it may gain
}

// File is one file a tree has open or mapped.
type File struct {
	Path    string `json:"path"` // as the tree sees it
	Size    int64  `json:"size"`
	Mode    uint32 `json:"mode"`
	BuildID string `json:"build_id,omitempty"` // hex, mapped ELF files
	Mapped  bool   `json:"mapped,omitempty"`
	Append  bool   `json:"append,omitempty"` // open for writing, or mapped shared and writable
	// Grows is true if the file is only appended to.
	Grows bool `json:"grows,omitempty"`
	// Digest is the content digest (worker/doctor) of a regular file without a build-id. Unread is how many
	// bytes remain to be hashed. Both are empty if the file could not be read.
	Digest string `json:"digest,omitempty"`
	Unread int64  `json:"unread,omitempty"`
	// Program is true if the file is copied when the target's differs. Bound is true if it already is such a copy.
	Program bool `json:"program,omitempty"`
	Bound   bool `json:"bound,omitempty"`
	// Lent has the meaning of Program, for an adopted tree.
	Lent bool `json:"lent,omitempty"`
	// InPoints is true if the tree's checkpoints and restore points have a copy of the file.
	InPoints bool `json:"in_points,omitempty"`
	// Origin is set for files that other hosts may see too.
	Origin *Origin `json:"origin,omitempty"`
}

// Origin identifies a file in terms that are the same on every host that mounts its file system.
type Origin struct {
	Type   string `json:"type"`   // of the file system
	Source string `json:"source"` // what is mounted, as in "nas:/export"
	Inode  uint64 `json:"inode"`
	// Marks are the inode numbers and times of the last change (ctime) of the file and of the directories above it in
	// its file system.
	Marks []string `json:"marks"`
}

// Listener is a port a tree listens on.
type Listener struct {
	Proto   string `json:"proto"` // tcp, tcp6, udp, udp6; mptcp from protocol.Previous
	Address string `json:"address"`
	Port    int    `json:"port"`
	// Connected is true for a UDP socket that has a peer.
	Connected bool `json:"connected,omitempty"`
	// Follows says that the program does not need this Address. On another host it gets the corresponding one.
	Follows bool `json:"follows,omitempty"`
}

// Served returns the listeners in the network that the tree is in.
func (i Inventory) Served() []Listener {
	if i.OwnNetNS {
		return i.OwnListeners
	}
	return i.Listeners
}
