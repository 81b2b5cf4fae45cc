package agent

import (
	"context"
	"log/slog"
	"net"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/crypto/pki"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/internal/agent"
	"drover/worker/internal/network/routed"
	"drover/worker/internal/released"
)

// Config is what a worker is started with.
type Config struct {
	Name         string // the host's
	Listen       string // "[address]:port" of the SSH port
	Advertise    string // host:port at which the others reach it; "" is Listen
	StateDir     string // journal, workload records, output; survives a reboot
	RunDir       string // sockets, images and namespaces; lost in a reboot
	Identity     *pki.Identity
	Coordinators []string // host:port
	// MemoryLimit is the most memory promised to incoming trees at once, in bytes; 0 is what the host has.
	MemoryLimit int64
	// StoreMemory caps the total bytes of memory for incoming trees' page stores; 0 means all free memory. StoreSpill
	// is a directory on disk for what does not fit; if it is "", such trees are refused.
	StoreMemory int64
	StoreSpill  string
	// KeepStore is how long the page cache keeps a workload that moved away or whose move here failed; 0 disables it.
	KeepStore time.Duration
	// OutputLimit is how many bytes of each of a workload's two streams are kept; 0 is all.
	OutputLimit int64
	// PointsLimit caps the disk bytes for other hosts' restore points; 0 allows all but a reserve.
	PointsLimit int64
	// VerifyEvery is the period within which each stored point is read, and VerifyShare the part of the time that may
	// take, up to 1. 0 stands for a day, and for a tenth.
	VerifyEvery time.Duration
	VerifyShare float64
	// OffsiteCredentials is the file with the endpoints and keys of the buckets for off-site points.
	OffsiteCredentials string
	// CopyCPU caps the CPU use of copying while a tree runs, in percent of all CPUs; 0 is no limit. CopyNice is the
	// worker's nice value meanwhile, 0 to 19.
	CopyCPU  int
	CopyNice int
	CRIU     string // path of criu, "" looks in PATH
	Log      *slog.Logger

	// CRIUConnections leaves all connections to CRIU, which pauses a server with many clients for longer.
	CRIUConnections bool
	// CRIUTasks leaves all threads and processes to CRIU, which pauses a tree with many of them for longer.
	CRIUTasks bool
	// RefuseCommands makes the host refuse maintenance commands.
	RefuseCommands bool
	// Watchdog is the device that resets the machine if leases cannot be enforced, "" for none.
	Watchdog string

	Network NetworkSettings

	// SaveIdentity stores the identity after its certificates are renewed. It may be nil.
	SaveIdentity func(*pki.Identity) error

	// Parts replace what New would make itself; tests use them.
	Parts Parts
}

// Parts are a worker's replaceable components. A nil field gets the real implementation.
type Parts struct {
	Workloads Workloads
	Doctor    Doctor
	Engine    engine.Engine // only used for Probe
	Tracker   func(ctx context.Context, name string, source released.SourceTree, dir string) (track.Tracker, error)
	Dial      link.DialFunc
	Listener  func(address string) (net.Listener, error)
	// Images prepares the in-memory image directory; nil mounts a tmpfs if needed.
	Images func(dir string, limit int64) (release func() error, err error)
}

// NetworkSettings are what a host's configuration says about cluster networks.
type NetworkSettings = routed.Settings

func (c Config) live() agent.Config {
	return agent.Config{
		Name:               c.Name,
		Listen:             c.Listen,
		Advertise:          c.Advertise,
		StateDir:           c.StateDir,
		RunDir:             c.RunDir,
		Identity:           c.Identity,
		Coordinators:       c.Coordinators,
		MemoryLimit:        c.MemoryLimit,
		StoreMemory:        c.StoreMemory,
		StoreSpill:         c.StoreSpill,
		KeepStore:          c.KeepStore,
		OutputLimit:        c.OutputLimit,
		PointsLimit:        c.PointsLimit,
		VerifyEvery:        c.VerifyEvery,
		VerifyShare:        c.VerifyShare,
		OffsiteCredentials: c.OffsiteCredentials,
		CopyCPU:            c.CopyCPU,
		CopyNice:           c.CopyNice,
		CRIU:               c.CRIU,
		Log:                c.Log,
		CRIUConnections:    c.CRIUConnections, CRIUTasks: c.CRIUTasks,
		RefuseCommands: c.RefuseCommands,
		Watchdog:       c.Watchdog,
		Network:        c.Network,
		SaveIdentity:   c.SaveIdentity,
		Version:        func() string { return Version },
		Parts:          c.Parts.live(),
	}
}

func (p Parts) live() agent.Parts {
	live := agent.Parts{
		Doctor: liveDoctor(p.Doctor), Engine: p.Engine, Tracker: released.LiveTracker(p.Tracker),
		Dial: p.Dial, Listener: p.Listener, Images: p.Images,
	}
	switch w := p.Workloads.(type) {
	case nil:
	case *released.WorkloadsHost:
		live.Workloads = released.LiveWorkloadsHost(w)
	default:
		live.Workloads = foreignWorkloads{released.LiveHost(w), w, unsupported{workerapi.CallsOf(nil)}}
		live.WrapAPI = onlyReleasedCalls
	}
	return live
}
