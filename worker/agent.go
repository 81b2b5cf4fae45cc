package worker

import (
	"context"
	"errors"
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
	"drover/transfer/link"
	"drover/transfer/link/linkserver"
	"drover/worker/doctor"
	"drover/worker/host"
	"drover/worker/host/pace"
	"drover/worker/leases"
	"drover/worker/move"
	"drover/worker/move/journal"
	"drover/worker/network"
	"drover/worker/network/address"
	"drover/worker/network/routed"
	"drover/worker/points"
	"drover/worker/prepare"
	"drover/worker/protection"
	"drover/worker/service"
)

// Agent is a worker. It answers most calls of workerapi.Calls, and apiServer adds the others.
type Agent struct {
	workloadCalls
	*move.Registry

	cfg          Config
	log          *slog.Logger
	services     *service.Host
	doctor       doctor.Doctor
	engine       *prober
	pool         *link.Pool
	certs        *linkserver.Renewal
	tracker      func(ctx context.Context, name string, t engine.Tree) (track.Tracker, error)
	directory    *Directory
	coordinators *Coordinators
	journal      *journal.Journal
	generation   *generation.Gate
	past         []journal.Record
	guard        *protection.Guard // takes restore points of local trees
	pointStore   *points.Store     // stores other hosts' restore points
	backups      backupStore
	images       func() error // releases the image directory
	nice         *pace.Nice   // lowers the worker's priority while it copies
	started      time.Time
	asked        asked
	warden       *network.Warden
	leases       *leases.Holder
	guarantor    *leases.Guarantor
	hostCommands *commandRunner
	preparation  *prepare.Target
	boot         host.Boot
	addresses    network.Prober
	router       *routed.Router
	exchange     *address.SpareExchange
	drift        *host.DriftBoard
	unowned      map[string]bool // local trees that the record does not assign to this host; each is logged once
}

// New prepares a worker's directories, journal and workloads, but does not serve yet. The caller must call Run, which
// also releases those resources.
func New(cfg Config) (*Agent, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	a := &Agent{cfg: cfg, log: cfg.Log.With("host", cfg.Name), started: time.Now(), asked: newAsked(), unowned: map[string]bool{}}
	a.drift = &host.DriftBoard{Log: a.log}
	a.boot = host.CurrentBoot(cfg.RunDir, a.log)
	a.exchange = a.newExchange()
	a.warden = network.NewWarden(warded{a}, a.log)
	a.hostCommands = &commandRunner{
		Dir: filepath.Join(cfg.StateDir, "commands"), Boot: a.boot.ID(), Objection: a.objectToCommand,
		ShuttingDown: isShuttingDown, Log: a.log,
	}
	if err := a.prepare(); err != nil {
		return nil, errors.Join(errs.New(errs.KindOf(err), "start the worker of %s: %w", cfg.Name, err).WithNext("%s", errs.NextOf(err)), a.release())
	}
	return a, nil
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
	a.journal = j
	a.past = got.Records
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
	a.preparation = a.newPreparation()
	a.pool = link.NewPool(a.cfg.Identity, a.dialing()...)
	a.directory = newDirectory(a.cfg.Name, a.cfg.Coordinators)
	a.coordinators = a.reach(a.pool)
	a.certs = &linkserver.Renewal{Own: a.cfg.Identity, Ask: a.renew, Save: a.cfg.SaveIdentity, Pool: a.pool, Log: a.log}
	moves := move.Config{
		CPU: pace.NewCPU(a.cfg.CopyCPU), Nice: a.nice, Host: a.cfg.Name, Boot: a.boot.ID(), Services: a.services, Journal: a.journal, Images: a.imagesDir(),
		Dial: a.dial, CRIUConnections: a.cfg.CRIUConnections, CRIUTasks: a.cfg.CRIUTasks,
		Tracker: a.tracker, MemoryFree: a.memoryFree, MemoryLimit: a.cfg.MemoryLimit, Log: a.log,
		Stores: move.Stores{
			Memory: a.cfg.StoreMemory, Keep: a.cfg.KeepStore, Spill: a.cfg.StoreSpill, SpillFree: func() (int64, error) { return diskFree(a.cfg.StoreSpill) },
		},
	}
	if a.ownsMachine() {
		moves.Attached = a.services.Attached()
		moves.SameClients = a.services.Access().SameClients
	}
	a.Registry = move.New(moves)
}

// ownsMachine is false in tests, whose workers leave the machine's jobs, files and firewall alone.
func (a *Agent) ownsMachine() bool { return a.cfg.Parts.Services == nil }

func (a *Agent) dialing() []link.Option {
	if a.cfg.Parts.Dial == nil {
		return nil
	}
	return []link.Option{link.WithDial(a.cfg.Parts.Dial)}
}

// reach returns the coordinators, connected through pool.
func (a *Agent) reach(pool *link.Pool) *Coordinators {
	return a.directory.Connect(func(address string) coordinatorapi.Coordinator {
		return coordinatorapi.NewClient(a.generation.Client(pool.HTTP(address, pki.RoleCoordinator)))
	})
}

// Run recovers the journal's sessions and serves until ctx is done. Trees and holds outlive it. It returns nil after a
// clean shutdown.
func (a *Agent) Run(ctx context.Context) (err error) {
	defer func() { err = errors.Join(err, a.release()) }()
	defer a.renewLeases(ctx)() // first, because leases expire however long the recovery takes
	defer a.services.KeepNetwork(ctx)()
	defer a.hostCommands.Close()
	if err := a.Recover(ctx, a.past); err != nil {
		return err
	}
	a.past = nil
	if ctx, err = a.openExchange(ctx); err != nil {
		return err
	}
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
	g.Go(func() error { a.quarantine(ctx); return nil })
	g.Go(func() error { a.router.Run(ctx); return nil })
	g.Go(func() error { a.beat(ctx); return nil })
	g.Go(func() error { a.pollVerdicts(ctx); return nil })
	g.Go(func() error { a.certs.Run(ctx); return nil })
	g.Go(func() error { a.exchange.Run(ctx); return nil })
	return whyEnded(ctx, g.Wait())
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
	if a.pointStore != nil {
		a.pointStore.Close()
	}
	if a.services != nil {
		a.services.Close()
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
