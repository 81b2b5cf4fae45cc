package configs

import (
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drover/internal/model/workload"
)

// Worker configures a host's worker.
type Worker struct {
	Name            string        `yaml:"name" help:"name in the cluster (default: the host name)"`
	Listen          string        `yaml:"listen" help:"address to listen on"`
	Advertise       string        `yaml:"advertise" port:"7202" help:"host:port where other members reach this worker (default: the host name and the listen port)"`
	StateDir        string        `yaml:"state_dir" help:"persistent directory for the journal, service records, output and identity"`
	RunDir          string        `yaml:"run_dir" help:"directory for sockets and in-memory images; cleared at reboot"`
	Coordinators    []string      `yaml:"coordinators" port:"7201" help:"host:port of each coordinator"`
	CRIU            string        `yaml:"criu" help:"path of criu (default: search PATH)"`
	MemoryLimit     Size          `yaml:"memory_limit" help:"total memory for incoming services (default: all free memory)"`
	StoreMemory     Size          `yaml:"store_memory" help:"total memory for the received pages of incoming services (default: all free memory)"`
	KeepStore       time.Duration `yaml:"keep_store" help:"how long to cache the memory of a service that moved away or failed to move here; 0 disables the cache"`
	StoreSpill      string        `yaml:"store_spill" help:"disk directory for received pages that do not fit in memory, encrypted (default: refuse the move)"`
	OutputLimit     Size          `yaml:"output_limit" help:"output to keep per service and stream; 0 keeps everything"`
	PointsLimit     Size          `yaml:"points_limit" help:"disk space in state_dir for other hosts' restore points (default: leave 5 % of the disk free)"`
	VerifyEvery     time.Duration `yaml:"verify_points_every" help:"period within which each stored restore point is read and checked"`
	VerifyShare     int           `yaml:"verify_points_share" help:"share of the time in which that may keep the disk busy, in percent"`
	Offsite         string        `yaml:"offsite_credentials" help:"file with the endpoints and keys of the buckets of drover protect --offsite"`
	CopyCPU         int           `yaml:"copy_cpu" help:"CPU limit for copying running services, in percent of all CPUs (default: no limit)"`
	CopyNice        int           `yaml:"copy_nice" help:"nice value of the worker while it copies running services, 0 to 19; not applied to cut-overs"`
	Connections     string        `yaml:"move_connections" words:",drover,criu" help:"who moves quiet TCP connections: drover, which is faster, or criu"`
	Tasks           string        `yaml:"move_tasks" words:",drover,criu" help:"who moves plain threads and forks: drover, which is faster, or criu"`
	Commands        string        `yaml:"maintenance_commands" words:"run,refuse" help:"run or refuse the root commands of drover maintain"`
	Watchdog        string        `yaml:"watchdog" help:"watchdog device that resets this machine if a lease of protect --auto cannot be enforced, as /dev/watchdog; empty: none"`
	TunnelAddress   string        `yaml:"tunnel_address" help:"address at which other hosts reach the tunnel of the cluster's networks (default: that of advertise)"`
	TunnelPort      int           `yaml:"tunnel_port" help:"UDP port of that tunnel"`
	DivertMark      int           `yaml:"divert_mark" help:"packet mark for the traffic that waits on the target of a move"`
	DivertTable     int           `yaml:"divert_table" help:"routing table for that traffic"`
	AnnounceTable   int           `yaml:"announce_table" help:"routing table for the addresses of networks with --announce table"`
	AnnounceHook    string        `yaml:"announce_hook" help:"program that claims the addresses of networks with --announce hook; empty: none"`
	AnnounceReplies string        `yaml:"announce_replies" words:"both,direct" help:"how a moved service answers until the network has followed its address: both ways, or direct"`
	Log             Log           `yaml:"log"`
}

// leastOutput is the least that output_limit may be.
const leastOutput = 1 << 20

// maxNice is the lowest priority there is: setpriority(2).
const maxNice = 19

// DefaultWorker returns the default worker configuration.
func DefaultWorker() Worker {
	return Worker{
		Listen:       ":7202",
		StateDir:     "/var/lib/drover",
		RunDir:       "/run/drover",
		Coordinators: []string{},
		KeepStore:    10 * time.Minute,
		OutputLimit:  1 << 30,
		Offsite:      "/etc/drover/offsite.yaml",
		VerifyEvery:  24 * time.Hour,
		VerifyShare:  10,
		Connections:  "drover", Tasks: "drover",
		Commands:        "run",
		TunnelPort:      7203,
		DivertMark:      53763,
		DivertTable:     7203,
		AnnounceTable:   7204,
		AnnounceReplies: "both",
		Log:             defaultLog,
	}
}

// Validate reports all invalid values in c.
func (c Worker) Validate() error {
	var p Problems
	p.name("name", c.Name)
	p.address("listen", c.Listen, true)
	p.address("advertise", c.Advertise, c.Advertise == "")
	p.directory("state_dir", c.StateDir)
	p.directory("run_dir", c.RunDir)
	if c.StateDir == c.RunDir && c.RunDir != "" {
		p.add("run_dir", "is the same directory as state_dir: one survives a reboot and the other must not")
	}
	p.addresses("coordinators", c.Coordinators)
	if c.CRIU != "" && strings.Contains(c.CRIU, "/") && !filepath.IsAbs(c.CRIU) {
		p.add("criu", "%q is not an absolute path", c.CRIU)
	}
	if c.MemoryLimit < 0 {
		p.add("memory_limit", "%d is negative", int64(c.MemoryLimit))
	}
	if c.StoreMemory < 0 {
		p.add("store_memory", "%d is negative", int64(c.StoreMemory))
	}
	if c.KeepStore < 0 {
		p.add("keep_store", "%s is negative", c.KeepStore)
	}
	if c.OutputLimit != 0 && c.OutputLimit < leastOutput {
		p.add("output_limit", "%d bytes are too few to read anything from: 1MiB at least, or 0 for no limit", int64(c.OutputLimit))
	}
	if c.PointsLimit < 0 {
		p.add("points_limit", "%d is negative", int64(c.PointsLimit))
	}
	if c.VerifyEvery < time.Second && c.VerifyEvery != 0 {
		p.add("verify_points_every", "%s is too short: a second at least", c.VerifyEvery)
	}
	if c.VerifyShare < 0 || c.VerifyShare > 100 {
		p.add("verify_points_share", "%d is not a share in percent, 1 to 100", c.VerifyShare)
	}
	if !filepath.IsAbs(c.Offsite) && c.Offsite != "" {
		p.add("offsite_credentials", "%q is not an absolute path", c.Offsite)
	}
	if c.StoreSpill != "" {
		p.directory("store_spill", c.StoreSpill)
	}
	if c.CopyCPU < 0 || c.CopyCPU > 100 {
		p.add("copy_cpu", "%d is not a part of this host's processors in percent, 0 to 100", c.CopyCPU)
	}
	if c.CopyNice < 0 || c.CopyNice > maxNice {
		p.add("copy_nice", "%d is not a nice value from 0 to %d", c.CopyNice, maxNice)
	}
	if c.Watchdog != "" && !filepath.IsAbs(c.Watchdog) {
		p.add("watchdog", "%q is not an absolute path", c.Watchdog)
	}
	c.checkNetworks(&p)
	p.words(&c)
	return p.err()
}

// checkNetworks takes 0 for the default, so that a Worker which a program has filled in stays valid.
func (c Worker) checkNetworks(p *Problems) {
	if _, err := netip.ParseAddr(c.TunnelAddress); err != nil && strings.ContainsAny(c.TunnelAddress, ":/ ") {
		p.add("tunnel_address", "%q is neither an IP address nor a name; the port is tunnel_port", c.TunnelAddress)
	}
	if c.TunnelPort < 0 || c.TunnelPort > math.MaxUint16 {
		p.add("tunnel_port", "%d is not a port from 1 to 65535", c.TunnelPort)
	}
	const criuMark = 0xc114
	if c.DivertMark < 0 || c.DivertMark > math.MaxInt32 || c.DivertMark == criuMark || c.DivertMark+1 == criuMark {
		p.add("divert_mark", "%d is not a mark from 1 to %d, or it or the next one is CRIU's", c.DivertMark, math.MaxInt32)
	}
	for _, t := range []struct {
		key    string
		number int
	}{{"divert_table", c.DivertTable}, {"announce_table", c.AnnounceTable}} {
		if t.number < 0 || t.number > math.MaxInt32 || t.number >= 252 && t.number <= 255 {
			p.add(t.key, "%d is not the number of a routing table, or is one of the kernel's own", t.number)
		}
	}
	if c.DivertTable == c.AnnounceTable && c.DivertTable != 0 {
		p.add("announce_table", "is the same table as divert_table")
	}
	if c.AnnounceHook != "" && !filepath.IsAbs(c.AnnounceHook) {
		p.add("announce_hook", "%q is not an absolute path", c.AnnounceHook)
	}
}

// HostName returns this worker's name in the cluster.
func (c Worker) HostName() string { return hostName(c.Name) }

// Address returns the address at which other members reach this worker.
func (c Worker) Address() string { return advertised(c.Advertise, c.Listen) }

// IdentityDir returns the directory of the worker's key and certificates.
func (c Worker) IdentityDir() string { return filepath.Join(c.StateDir, "identity") }

// hostName returns name if it is set. Otherwise it derives one from the machine's name: the first label, in lower case.
func hostName(name string) string {
	if name != "" {
		return name
	}
	machine, err := os.Hostname()
	if err != nil {
		return ""
	}
	first, _, _ := strings.Cut(strings.ToLower(machine), ".")
	if workload.ValidName("host", first) != nil {
		return ""
	}
	return first
}

// advertised returns the address to give to other members: said if it is set, else listen. A wildcard host in listen is
// replaced by the machine's name.
func advertised(said, listen string) string {
	if said != "" {
		return said
	}
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return listen
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		if host, err = os.Hostname(); err != nil {
			host = "localhost"
		}
	}
	return net.JoinHostPort(host, port)
}
