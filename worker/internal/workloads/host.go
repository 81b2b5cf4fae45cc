package workloads

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/files/programs"
	"drover/worker/internal/host/boot"
	"drover/worker/internal/host/drift"
	"drover/worker/internal/network"
	"drover/worker/internal/network/routed"
	"drover/worker/internal/output"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/execs"
	"drover/worker/internal/tree/memory"
)

// Config holds a Host's directories and dependencies.
type Config struct {
	StateDir string // records and output; survives a reboot
	RunDir   string // keepers and images; lost in a reboot
	CRIU     string // path of criu, "" looks in PATH
	Binary   string // drover's executable, for keepers; "" is the running one
	Debug    bool
	// OutputLimit is how many bytes of each of a workload's two streams are kept; 0 is all.
	OutputLimit int64

	// Look finds the options CRIU needs for a tree, and the pids (in its own namespace) that are stopped by a signal.
	// nil takes the options that are safe for any tree.
	Look func(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error)
	// Frozen checks a tree while it is dumped. held says that it will exist while its copy is restored. It may be nil.
	Frozen func(spec workload.Spec, t engine.Tree, held bool) error
	// Wants returns the programs or root that this host lacks for an incoming tree. It may be nil.
	Wants func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error)
	// Find discovers the directories to include in w's checkpoints and restore points. Vacant fails if a restore must
	// not replace dir with such a directory. Both may be nil.
	Find   func(ctx context.Context, w workload.Status, here []workload.Status) ([]string, error)
	Vacant func(ctx context.Context, dir string) error
	// Configuration outlines the files that configure a tree, for its checkpoints and restore points. Reconfigured says how
	// this host's differ after a restore. Both may be nil.
	Configuration func(ctx context.Context, spec workload.Spec, t engine.Tree, unit string) (*workerapi.Configuration, error)
	Reconfigured  func(ctx context.Context, spec workload.Spec, unit string, was *workerapi.Configuration) ([]string, error)
	// Fit checks that this host can dump and restore trees. It is called before anything is changed, and may be nil.
	Fit func() error
	// Listening returns the listeners in the network of a process, or in the host's for 0. Cold moves need it.
	Listening func(pid int) []workerapi.Listener
	// Features returns those of this host's CRIU. It may be nil.
	Features func(context.Context) engine.Features
	// Prober finds out whether another machine has a workload's address. Open makes one if it is nil.
	Prober *network.Prober
	// Router is this host's part of the cluster networks. It may be nil.
	Router *routed.Router
	// Drift takes the problems that this host cannot repair. It may be nil.
	Drift *drift.Board
	// Leased reports whether this host enforces a lease of the workload. It may be nil.
	Leased func(name string) bool
	// OnExit is called, from a goroutine of its own, when a workload has ended that was not being moved.
	OnExit func(workload.Status)
	Log    *slog.Logger

	parent *resources.Host // for a drill, those of the worker's own Host
}

// Host manages this host's workloads. It is safe for concurrent use; changes to one workload are serialised.
type Host struct {
	cfg   Config
	store *records.Store
	here  *resources.Host
	boot  string
	log   *slog.Logger
	execs execs.Set

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu  sync.Mutex // guards all, and what the entries say that it guards
	all map[string]*entry
}

// entry is what this worker knows of a workload besides its record.
type entry struct {
	name string
	turn chan struct{} // the lock for changing the workload and its record

	// Guarded by Host.mu:
	exit         chan struct{} // closed once the current tree's exit has been recorded
	outgoing     *outgoing     // nil unless a migration has asked for its files
	trouble      string        // Status.Trouble
	troubleSince time.Time     // Status.TroubleSince

	memory memory.Gauge
	cpu    cgroup.Meter
	stale  programs.StaleGauge
	logs   output.Tender
	// keeperYields is set when the keeper was told to quit in order to be replaced.
	keeperYields atomic.Bool
	filling      atomic.Bool  // Status.Filling
	unsaved      atomic.Bool  // see keep
	awaits       atomic.Int64 // calls of awaitNext since its goroutine began
	output       heldOutput
	readers      *semaphore.Weighted // see BetweenPoints
	tested       atomic.Value        // a testedKeeper
}

// Open loads the records, reconnects to the keepers and reconciles what happened to the trees while no worker ran.
func Open(ctx context.Context, cfg Config) (*Host, error) {
	mount, err := cgroup.Mount()
	if err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Fit == nil {
		cfg.Fit = func() error { return nil }
	}
	if cfg.Leased == nil {
		cfg.Leased = func(string) bool { return false }
	}
	if cfg.Prober == nil {
		cfg.Prober = &network.Prober{}
	}
	stored, err := records.OpenStore(cfg.StateDir)
	if cfg.parent == nil {
		stored.SoftReboots = boot.Current(cfg.RunDir, cfg.Log).Soft
	}
	if err == nil {
		err = stored.ForgetOldCluster()
	}
	if err != nil {
		return nil, err
	}
	h := newHost(cfg, stored, mount)
	for _, d := range []string{"keepers", "images", "netns"} {
		if err := os.MkdirAll(filepath.Join(cfg.RunDir, d), 0o700); err != nil {
			return nil, errs.New(errs.Failed, "make the run directory: %w", err)
		}
	}
	h.here.Peers.Join(stored)
	if cfg.parent == nil {
		h.updateDropIns(ctx)
	}
	for _, r := range stored.All() {
		if err := h.upgrade(ctx, r); err != nil {
			h.Close()
			return nil, err
		}
	}
	for _, r := range stored.All() {
		e := h.entry(r.Spec.Name)
		if err := e.with(ctx, func() error { return h.reconcile(ctx, e) }); err != nil {
			h.log.Error("cannot determine a workload's state", "workload", r.Spec.Name, "error", err)
		}
	}
	if cfg.parent == nil {
		h.sweepDrills(ctx)
		execs.Sweep(ctx, mount)
		h.here.Go(h.guardServices)
	}
	h.here.Go(h.tendOutput)
	h.here.Go(h.here.Roots.Expire)
	return h, nil
}

func newHost(cfg Config, stored *records.Store, mount string) *Host {
	h := &Host{cfg: cfg, store: stored, boot: bootID(), log: cfg.Log, all: map[string]*entry{}}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.here = &resources.Host{
		Store: stored, RunDir: cfg.RunDir, Mount: mount, CRIU: cfg.CRIU, Binary: cfg.Binary, Debug: cfg.Debug, Log: cfg.Log, Prober: cfg.Prober, Router: cfg.Router,
		Asides: resources.NewAsides(stored.Dir()), Roots: resources.NewRootCache(stored.Dir(), cfg.Log),
		Hidden: []string{cfg.StateDir, cfg.RunDir}, Peers: &resources.Peers{}, Wants: cfg.Wants, Vacant: cfg.Vacant, LeavesNetwork: h.endHeldOutput,
		Go: func(work func(context.Context)) { h.tasks.Go(func() { work(h.ctx) }) },
	}
	if p := cfg.parent; p != nil {
		h.here.Hidden, h.here.Peers, h.here.Drill = slices.Concat(p.Hidden, h.here.Hidden), p.Peers, true
	}
	return h
}

// upgrade converts a record of an earlier release.
func (h *Host) upgrade(ctx context.Context, r records.Record) error {
	if r.Restoring != nil {
		h.asService(&r.Restoring.Before)
	}
	h.asService(&r)
	h.store.Change(r.Spec.Name, func(is *records.Record) { *is = r })
	if r.Format >= records.Format {
		return nil
	}
	h.serviceOf(ctx, &r)
	if err := h.here.Asides.AdoptEarlier(&r); err != nil {
		h.log.Error("a volume that an earlier release has left could not be put in its place", "workload", r.Spec.Name, "error", err)
		h.store.Change(r.Spec.Name, func(is *records.Record) { *is = r }) // the next worker tries again
		return nil
	}
	return h.store.Put(r)
}

// Close stops watching. Trees and keepers live on.
func (h *Host) Close() {
	h.here.Peers.Leave(h.store)
	h.cancel()
	h.tasks.Wait()
	h.dropAllOutput()
}

// entry returns the named workload's entry. If there is none, it creates one.
func (h *Host) entry(name string) *entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.all[name]
	if e == nil {
		e = &entry{name: name, turn: make(chan struct{}, 1), readers: semaphore.NewWeighted(allReaders)}
		h.all[name] = e
	}
	return e
}

// known returns the named workload's entry, or errs.NotFound if this host does not list it.
func (h *Host) known(name string) (*entry, error) {
	if !h.store.Get(name).Listed() {
		return nil, errs.New(errs.NotFound, "workload %s is not on this host", name).WithNext("list them with `drover workloads`")
	}
	return h.entry(name), nil
}

// take acquires e's turn and returns the function that releases it.
func (e *entry) take(ctx context.Context) (func(), error) {
	select {
	case e.turn <- struct{}{}:
		return func() { <-e.turn }, nil
	case <-ctx.Done():
		return nil, errs.New(errs.KindOf(ctx.Err()), "workload %s is busy: %w", e.name, ctx.Err())
	}
}

// with calls f during e's turn.
func (e *entry) with(ctx context.Context, f func() error) error {
	done, err := e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	return f()
}

// bootID returns the kernel's boot id.
func bootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if len(b) < 36 {
		return ""
	}
	return string(b[:36])
}

// record returns a copy of e's record.
func (h *Host) record(e *entry) records.Record { return h.store.Get(e.name) }

// remove kills r's tree and removes what it has on this host.
func (h *Host) remove(ctx context.Context, r records.Record, fate resources.Fate) error {
	return drivers.For(r.Spec).Lifecycle.Remove(ctx, h.here, r, fate)
}

// SetAside lists, sorted by path, the directories that hold the content which volumes replaced.
func (h *Host) SetAside() ([]workerapi.SetAside, error) { return h.here.Asides.List() }
