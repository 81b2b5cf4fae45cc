package worker

import (
	"context"
	"log/slog"
	"net"
	"time"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/transfer/link"
	"drover/worker/network/routed"
	"drover/worker/service"
)

// Config is what a worker is started with.
type Config struct {
	Name         string // the host's
	Listen       string // "[address]:port" of the SSH port
	Advertise    string // host:port at which the others reach it; "" is Listen
	File         string // the configuration that alone sets Listen, Advertise and the tunnel's address, or ""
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
	// VerifyEvery is the period within which each stored restore point is read and verified; 0 means a day. VerifyShare
	// is the fraction of the time that verifying may take, up to 1; 0 means a tenth.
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

	Network routed.Settings

	// Version is drover's version, for HostFacts. "" reports "dev".
	Version string

	// SaveIdentity stores the identity after its certificates are renewed. It may be nil.
	SaveIdentity func(*pki.Identity) error

	// Parts replace what New would make itself; tests use them.
	Parts Parts
}

// Parts are a worker's replaceable components. A nil field gets the real implementation.
type Parts struct {
	Services *service.Parts
	Engine   engine.Engine // only used for Probe
	Tracker  func(ctx context.Context, name string, t engine.Tree) (track.Tracker, error)
	Dial     link.DialFunc
	Listener func(address string) (net.Listener, error)
	// Images prepares the in-memory image directory; nil mounts a tmpfs if needed.
	Images func(dir string, limit int64) (release func() error, err error)
}

func (c *Config) check() error {
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Version == "" {
		c.Version = "dev"
	}
	if c.Advertise == "" {
		c.Advertise = c.Listen
	}
	if err := workload.ValidName("host", c.Name); err != nil {
		return err
	}
	for what, v := range map[string]string{"address to listen at": c.Listen, "state directory": c.StateDir, "run directory": c.RunDir} {
		if v == "" {
			return errs.New(errs.Invalid, "worker %s has no %s", c.Name, what)
		}
	}
	switch {
	case c.Identity == nil || c.Identity.HostCert == nil:
		return errs.New(errs.Invalid, "worker %s has no identity", c.Name).WithNext("let it join first: drover join TOKEN --name %s", c.Name)
	case c.Identity.Role != pki.RoleWorker || c.Identity.Name != c.Name:
		return errs.New(errs.Invalid, "worker %s was given the identity of %s", c.Name, c.Identity.Principal())
	case len(c.Coordinators) == 0:
		return errs.New(errs.Invalid, "worker %s knows no coordinator", c.Name)
	case c.MemoryLimit < 0:
		return errs.New(errs.Invalid, "worker %s: a memory limit of %d bytes is not possible", c.Name, c.MemoryLimit)
	case c.StoreMemory < 0:
		return errs.New(errs.Invalid, "worker %s: %d bytes of memory for stores are not possible", c.Name, c.StoreMemory)
	case c.KeepStore < 0:
		return errs.New(errs.Invalid, "worker %s: stores cannot be kept for %s", c.Name, c.KeepStore)
	}
	return c.Identity.Genuine()
}
