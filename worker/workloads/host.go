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
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
	"drover/worker/keeper"
	"drover/worker/memory"
	"drover/worker/mirror"
	"drover/worker/network"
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
	// Fit checks that this host can dump and restore trees. It is called before anything is changed, and may be nil.
	Fit func() error
	// Features returns those of this host's CRIU. It may be nil.
	Features func(context.Context) engine.Features
	// Prober finds out whether another machine has a workload's address. Open makes one if it is nil.
	Prober *network.Prober
	// OnExit is called, from a goroutine of its own, when a workload has ended that was not being moved.
	OnExit func(workload.Status)
	Log    *slog.Logger

	near *near    // the parent Host's, for a drill; otherwise nil
	dirs []string // the worker's directories, whose mounts trees do not see; set by Open
}

// Host manages this host's workloads. It is safe for concurrent use; changes to one workload are serialised.
type Host struct {
	cfg   Config
	store store
	mount string // of cgroup v2
	boot  string
	log   *slog.Logger

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	mu  sync.Mutex // guards all, and every entry's rec
	all map[string]*entry

	asides sync.Mutex // guards store.asides
	roots  sync.Mutex // is held while the root cache is changed
	near   *near
}

// entry is one workload. turn is the lock for changing it.
type entry struct {
	name string
	turn chan struct{}
	rec  record // guarded by Host.mu; changed only by the holder of turn
	// exit is closed once the current tree's exit has been recorded.
	exit chan struct{}
	// carried lists the files that Carry has sent for the migration carrier.
	carried      map[fileKey]signature
	carrier      migration.ID
	mirror       *mirror.Source // state of that migration's file mirror, if any
	inMemory     *inMemory      // that migration's mirrored tmpfs mounts, if any
	supplied     supplied       // for that migration
	trouble      string         // Status.Trouble
	troubleSince time.Time      // Status.TroubleSince
	memory       memory.Gauge
	noted        [2]int64 // the sizes last seen by noteOutput
	full         bool     // noteOutput has warned that trimming fails
	// spawning serialises starting this tree's keeper. It is per tree, so a hung keeper blocks no other.
	spawning sync.Mutex
	// keeperYields is set when the keeper was told to quit in order to be replaced.
	keeperYields atomic.Bool
	output       heldOutput
	readers      *semaphore.Weighted // see BetweenPoints

	tested atomic.Value // a testedKeeper
}

// resetCarriedLocked drops the file-copy state and assigns it to migration id ("" for none). The caller holds Host.mu.
func (e *entry) resetCarriedLocked(id migration.ID) {
	if e.mirror != nil {
		e.mirror.Close()
	}
	e.inMemory.close()
	e.supplied.close()
	e.supplied = supplied{}
	e.carried, e.carrier, e.mirror, e.inMemory = nil, id, nil, nil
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
	if cfg.Prober == nil {
		cfg.Prober = &network.Prober{}
	}
	cfg.dirs = slices.Concat(cfg.dirs, []string{cfg.StateDir, cfg.RunDir})
	h := &Host{cfg: cfg, store: store{cfg.StateDir}, mount: mount, boot: bootID(), log: cfg.Log, all: map[string]*entry{}, near: cfg.near}
	if h.near == nil {
		h.near = &near{}
	}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	for _, d := range []string{"keepers", "images", "netns"} {
		if err := os.MkdirAll(filepath.Join(cfg.RunDir, d), 0o700); err != nil {
			return nil, errs.New(errs.Failed, "make the run directory: %w", err)
		}
	}
	records, err := h.store.load()
	if err != nil {
		return nil, err
	}
	for _, r := range records {
		e := h.entry(r.Spec.Name)
		if r.Format < recordFormat {
			h.serviceOf(ctx, &r)
			if err := h.adoptEarlier(&r); err != nil {
				h.log.Error("a volume that an earlier release has left could not be put in its place", "workload", e.name, "error", err)
			} else if err := h.store.save(r); err != nil {
				return nil, err
			}
		}
		e.rec = r
		if err := h.reconcile(ctx, e); err != nil {
			h.log.Error("cannot determine a workload's state", "workload", e.name, "error", err)
		}
	}
	h.near.join(h)
	if cfg.near == nil {
		h.sweepDrills(ctx)
	}
	h.tasks.Go(h.noteOutput)
	h.tasks.Go(h.expireRoots)
	return h, nil
}

// Close stops watching. Trees and keepers live on.
func (h *Host) Close() {
	h.near.leave(h)
	h.cancel()
	h.tasks.Wait()
	h.closePlugs()
}

func (h *Host) keeperDir(name string) keeper.Dir {
	return keeper.Dir(filepath.Join(h.cfg.RunDir, "keepers", name))
}

func (h *Host) client(name string) *keeper.Client { return &keeper.Client{Dir: h.keeperDir(name)} }

// entry returns the named workload's entry. If there is none, it creates one that is "gone" at epoch 0.
func (h *Host) entry(name string) *entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.all[name]
	if e == nil {
		e = &entry{name: name, turn: make(chan struct{}, 1), rec: record{State: gone, Spec: workload.Spec{Name: name}}}
		h.all[name] = e
	}
	return e
}

// known returns the named workload's entry, or errs.NotFound if this host does not list it.
func (h *Host) known(name string) (*entry, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.all[name]
	if e == nil || e.rec.State == gone || e.rec.State == reserved {
		return nil, errs.New(errs.NotFound, "workload %s is not on this host", name).WithNext("list them with `drover workloads`")
	}
	return e, nil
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

// record returns a copy of e's record.
func (h *Host) record(e *entry) record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return e.rec
}

// put saves r to disk and then makes it e's record.
func (h *Host) put(e *entry, r record) error {
	if err := h.store.save(r); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	e.rec = r
	return nil
}

// mayChange refuses an operation on a tree that is being moved or is still starting.
func (r record) mayChange(what string) error {
	switch r.State {
	case workload.Migrating, workload.HeldState:
		return errs.New(errs.Conflict, "cannot %s workload %s: migration %s is moving it", what, r.Spec.Name, r.Migration).
			WithNext("wait for it, or abort it with `drover abort %s`", r.Migration)
	case workload.Starting:
		return errs.New(errs.Conflict, "cannot %s workload %s: it is still starting", what, r.Spec.Name)
	}
	return nil
}

func (r record) notOlder(epoch migration.Epoch) error {
	if epoch < r.Epoch {
		return errs.New(errs.Conflict, "workload %s is at epoch %d here: a request of epoch %d is out of date", r.Spec.Name, r.Epoch, epoch)
	}
	return nil
}
