package hooks

// Name identifies a hook in the lists below, in the log and in a move's report.
type Name string

// The hooks of every tree are in treestate*.go of package driver.
const (
	Settings            Name = "settings"             // cgroup limits and priorities
	Gateways            Name = "gateways"             // the hosts through which a cluster network reaches the outside
	Connections         Name = "connections"          // the speed and the firewall state of restored TCP connections
	Network             Name = "network"              // the network namespace's configuration, and multicast groups
	ExternalConnections Name = "external-connections" // resets or relays the connections that cannot leave the host
	CheckFrozen         Name = "check-frozen"         // the doctor's last check
)

// The hooks of some kinds of workload are in worker/driver, in the package that each comment names.
const (
	SharedMemory Name = "shared-memory" // hostmemory: System V segments, and files in the host's /dev/shm and /tmp
	Pod          Name = "pod"           // pod: its log, ConfigMap files and relayed connections
	PodVolumes   Name = "pod-volumes"   // pod: writes its copied volumes to their disks
	ContainerLog Name = "container-log" // containers: waits until the monitor has written the last output
	Container    Name = "container"     // containers: published ports; the root and mounts that the manager has made
	CheckPids    Name = "check-pids"    // driver: restarts the restore if one of the tree's pids is in use
	PidNamespace Name = "pid-namespace" // driver: a pid namespace if the tree needs one, and its pid files
	Programs     Name = "programs"      // process: executables and libraries that the target lacks
	Sandbox      Name = "sandbox"       // process: the namespaces of a hardened service
	CheckVolumes Name = "check-volumes" // driver: no other directory has taken a volume's place
	HostMounts   Name = "host-mounts"   // run: the host's file systems, and programs that the target lacks
	DrillStreams Name = "drill-streams" // drill: the standard streams and the network of a container's copy
)

// dumpOrder lists every hook of a dump. Before runs from top to bottom, WhileFrozen all at once, and After from bottom
// to top. A tree has only the hooks that apply to it.
var dumpOrder = []Name{
	SharedMemory,
	Pod,
	ContainerLog,
	Container,
	Settings,
	Gateways,
	Network,
	ExternalConnections,
	CheckFrozen,
}

// restoreOrder lists every hook of a restore. Before and ImagesReady run from top to bottom, EngineReady and After from
// bottom to top.
var restoreOrder = []Name{
	Settings,
	Gateways,
	Connections,
	Network,
	ExternalConnections,
	SharedMemory,
	PodVolumes,
	Pod,
	Container,
	CheckPids, // the hooks below may run twice: see ErrRestart
	PidNamespace,
	Programs,
	Sandbox,
	CheckVolumes,
	HostMounts,
	DrillStreams,
}
