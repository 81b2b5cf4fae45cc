package agent

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	coordinatorapi "drover/coordinator/api"
	"drover/engine"
	"drover/engine/track"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/generation"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
	"drover/worker/internal/backups"
	"drover/worker/internal/doctor"
	"drover/worker/internal/host/boot"
	"drover/worker/internal/host/drift"
	"drover/worker/internal/host/hostcommands"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/leases"
	"drover/worker/internal/network"
	"drover/worker/internal/network/quarantine"
	"drover/worker/internal/network/routed"
	"drover/worker/internal/session"
	"drover/worker/internal/session/hostmem"
	"drover/worker/internal/snapshot/points"
	"drover/worker/internal/tree"
	"drover/worker/internal/workloads"
	"drover/worker/journal"
	"drover/worker/uplink"
)

// Version is reported in HostFacts. The main package sets it.
var Version = "dev"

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
	Tracker   func(ctx context.Context, name string, source tree.SourceTree, dir string) (track.Tracker, error)
	Dial      link.DialFunc
	Listener  func(address string) (net.Listener, error)
	// Images prepares the in-memory image directory; nil mounts a tmpfs if needed.
	Images func(dir string, limit int64) (release func() error, err error)
}

// Workloads is what a worker needs of its host's workloads, besides what sessions do.
type Workloads interface {
	tree.Host
	workloadCalls
	SetAside() ([]workerapi.SetAside, error)
	Outlived(ctx context.Context, name string, epoch migration.Epoch) error
	// Mute drops what the named workloads send out of a link, until the result is closed.
	Mute(link string, names []string) (io.Closer, error)
	Drill(ctx context.Context, name string, req workerapi.DrillRequest) (workerapi.DrillReport, error)
	Filled(name string)
	Brief(name string) workload.Status
	TimedFence(workload.Status) (network.TimedFence, error)
	Unprotected(ctx context.Context, name string) error
	outputHolder
	PointsOf(ctx context.Context, name string, tracking workloads.Tracking) (points.Taker, error)
	Close()
}

// Doctor checks whether trees can move and whether this host can take them.
type Doctor interface {
	Inspect(ctx context.Context, name string) (workerapi.Inventory, error)
	Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error)
}

// Agent is a worker. It implements workerapi.Worker.
type Agent struct {
	workloadCalls
	doctorCalls
	*session.Registry

	cfg          Config
	log          *slog.Logger
	workloads    Workloads
	engine       *prober
	pool         *link.Pool
	certs        *link.Renewal
	tracker      func(ctx context.Context, name string, source tree.SourceTree, dir string) (track.Tracker, error)
	directory    *uplink.Directory
	coordinators *uplink.Coordinators
	journal      *journal.Journal
	generation   *generation.Gate
	past         []journal.Record
	guard        *points.Guard // takes restore points of local trees
	kept         *points.Store // stores other hosts' restore points
	backups      backups.Store
	images       func() error // releases the image directory
	nice         *pace.Nice   // of copying
	started      time.Time
	asked        asked
	warden       *quarantine.Warden
	leases       *leases.Holder
	hostCommands *hostcommands.Runner
	boot         boot.Boot
	addresses    network.Prober
	router       *routed.Router
	drift        *drift.Board
	strangers    map[string]bool
}

// doctorCalls is an alias under which Doctor is embedded to serve the API.
type doctorCalls = Doctor

var _ workerapi.Worker = (*Agent)(nil)

// New prepares a worker's directories, journal and workloads, but does not serve yet. The caller must call Run, which
// also releases those resources.
func New(cfg Config) (*Agent, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	a := &Agent{cfg: cfg, log: cfg.Log.With("host", cfg.Name), started: time.Now(), asked: newAsked(), strangers: map[string]bool{}}
	a.drift = &drift.Board{Log: a.log}
	a.boot = boot.Current(cfg.RunDir, a.log)
	a.warden = quarantine.New(warded{a}, a.log)
	a.hostCommands = &hostcommands.Runner{
		Dir: filepath.Join(cfg.StateDir, "commands"), Boot: a.boot.ID(), Objection: a.objectToCommand, Log: a.log,
	}
	if err := a.prepare(); err != nil {
		return nil, errors.Join(errs.New(errs.KindOf(err), "start the worker of %s: %w", cfg.Name, err).WithNext("%s", errs.NextOf(err)), a.release())
	}
	return a, nil
}

func (c *Config) check() error {
	if c.Log == nil {
		c.Log = slog.Default()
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

func (a *Agent) prepare() (err error) {
	for _, dir := range []string{a.cfg.StateDir, a.cfg.RunDir, a.imagesDir()} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return errs.New(errs.Failed, "make directory: %w", err)
		}
	}
	if a.nice, err = pace.NewNice(a.cfg.CopyNice); err != nil {
		return errs.New(errs.KindOf(err), "copy with a lower priority (copy_nice): %w", err)
	}
	if a.cfg.StoreSpill != "" {
		if err := CheckSpill(a.cfg.StoreSpill); err != nil {
			return err
		}
	}
	if lacks := doctor.Lacking(); len(lacks) > 0 {
		a.log.Warn("this worker lacks capabilities that trees may need to move: drover doctor WORKLOAD --to HOST says which cannot", "lacks", strings.Join(lacks, ", "))
	}
	if a.generation, err = generation.Open(filepath.Join(a.cfg.StateDir, "generation")); err != nil {
		return err
	}
	j, got, err := journal.Open(filepath.Join(a.cfg.StateDir, "journal"))
	if err != nil {
		return err
	}
	a.journal, a.past = j, got.Records
	if got.Torn > 0 {
		a.log.Warn("journal ended in a record that was never acted on; it is gone", "bytes", got.Torn)
	}
	inMemory := a.cfg.Parts.Images
	if inMemory == nil {
		inMemory = mountImages
	}
	if a.images, err = inMemory(a.imagesDir(), a.cfg.MemoryLimit); err != nil {
		return err
	}
	a.openRouter()
	if err := a.makeParts(); err != nil {
		return err
	}
	if err := a.openPoints(); err != nil {
		return err
	}
	a.wire()
	return a.openLeases()
}

func (a *Agent) imagesDir() string { return filepath.Join(a.cfg.RunDir, "images") }

// wire joins the parts.
func (a *Agent) wire() {
	a.pool = link.NewPool(a.cfg.Identity, a.dialing()...)
	a.directory = uplink.NewDirectory(a.cfg.Name, a.cfg.Coordinators)
	a.coordinators = a.reach(a.pool)
	a.certs = &link.Renewal{Own: a.cfg.Identity, Ask: a.renew, Save: a.cfg.SaveIdentity, Pool: a.pool, Log: a.log}
	a.Registry = session.New(session.Config{
		CPU: pace.NewCPU(a.cfg.CopyCPU), Nice: a.nice, Host: a.cfg.Name, Boot: a.boot.ID(), Trees: a.workloads, Journal: a.journal, Images: a.imagesDir(),
		Dial:    a.dial,
		Tracker: a.tracker, MemoryFree: a.memoryFree, MemoryLimit: a.cfg.MemoryLimit, Log: a.log,
		Stores: hostmem.Stores{
			Memory: a.cfg.StoreMemory, Keep: a.cfg.KeepStore, Spill: a.cfg.StoreSpill, SpillFree: func() (int64, error) { return diskFree(a.cfg.StoreSpill) },
		},
	})
}

func (a *Agent) dialing() []link.Option {
	if a.cfg.Parts.Dial == nil {
		return nil
	}
	return []link.Option{link.WithDial(a.cfg.Parts.Dial)}
}

// reach returns the coordinators, connected through pool.
func (a *Agent) reach(pool *link.Pool) *uplink.Coordinators {
	return a.directory.Connect(func(address string) coordinatorapi.Coordinator {
		return coordinatorapi.NewClient(a.generation.Client(pool.HTTP(address, pki.RoleCoordinator)))
	})
}

// Run recovers the journal's sessions and serves until ctx is done. Trees and holds outlive it. It returns nil after a
// clean shutdown.
func (a *Agent) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, a.release()) }()
	defer a.renewLeases(ctx)() // they run out however long the rest takes
	defer a.keepNetwork(ctx)()
	if err := a.Recover(ctx, a.past); err != nil {
		return err
	}
	a.past = nil
	listen := a.cfg.Parts.Listener
	if listen == nil {
		listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	l, err := listen(a.cfg.Listen)
	if err != nil {
		return errs.New(errs.Failed, "listen at %s: %w", a.cfg.Listen, err).WithNext("see whether another worker runs on %s", a.cfg.Name)
	}
	a.log.Info("worker runs", "listen", a.cfg.Listen, "advertise", a.cfg.Advertise)
	g, ctx := errgroup.WithContext(ctx)
	a.serve(ctx, g, l)
	g.Go(func() error { a.warden.Run(ctx); return nil })
	g.Go(func() error { a.router.Run(ctx); return nil })
	g.Go(func() error { a.beat(ctx); return nil })
	g.Go(func() error { a.pollVerdicts(ctx); return nil })
	g.Go(func() error { a.certs.Run(ctx); return nil })
	return g.Wait()
}

// release closes what New opened. Held trees stay held.
func (a *Agent) release() error {
	var all []error
	if a.Registry != nil {
		a.Registry.Close()
	}
	if a.guard != nil {
		a.guard.Close()
	}
	if a.kept != nil {
		a.kept.Close()
	}
	if a.workloads != nil {
		a.workloads.Close()
	}
	if a.engine != nil {
		a.engine.end()
	}
	if a.pool != nil {
		all = append(all, a.pool.Close())
	}
	if a.journal != nil {
		all = append(all, a.journal.Close())
	}
	if a.images != nil {
		all = append(all, a.images())
	}
	return errors.Join(all...)
}
