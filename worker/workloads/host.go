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
)

// Config says where a Host keeps things and what it needs of others.
type Config struct {
	StateDir string // records and output; survives a reboot
	RunDir   string // keepers and images; goes with one
	CRIU     string // path of criu, "" looks in PATH
	Binary   string // drover's own, for keepers; "" is the running one
	Debug    bool
	// OutputLimit is how many bytes of each of a workload's two streams are kept; 0 is all.
	OutputLimit int64

	// Look finds the options CRIU needs for a tree, and the pids (in its own namespace) that are stopped by a signal. nil takes
	// the options that are safe for any tree.
	Look func(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error)
	// Wants finds what must come along with a tree to this host. nil wants nothing.
	Wants func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error)
	// Find returns the directories that checkpoints and restore points of w hold as volumes that were found. Vacant
	// refuses a directory that a restore must not set aside for one. Both may be nil.
	Find   func(ctx context.Context, w workload.Status, here []workload.Status) ([]string, error)
	Vacant func(ctx context.Context, dir string) error
	// Fit says why this host can neither dump nor restore a tree, nil if it can; it is asked before anything is touched. nil means that it can.
	Fit func() error
	// OnExit is called, from a goroutine of its own, when a workload has ended that was not being moved.
	OnExit func(workload.Status)
	Log    *slog.Logger

	near *near    // of the Host that a drill is on; nil for a worker's own
	dirs []string // of the worker, in which no tree sees what is mounted; set by Open
}

// Host is the workloads of this host. All methods may be called from several goroutines; those that change one workload wait
// for each other.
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

// entry is one workload. turn is held, as a token, by whoever changes it.
type entry struct {
	name string
	turn chan struct{}
	rec  record // guarded by Host.mu; changed only by the holder of turn
	// exit is closed when the tree that lives now has ended and that has been recorded.
	exit chan struct{}
	// carried is what Carry has handed out for the migration of that id.
	carried      map[fileKey]signature
	carrier      migration.ID
	mirror       *mirror.Source // what the target of that migration has, if it takes changes
	inMemory     *inMemory      // of that migration, if its target takes it
	supplied     supplied       // for that migration
	trouble      string         // Status.Trouble
	troubleSince time.Time      // Status.TroubleSince
	memory       memory.Gauge
	noted        [2]int64 // noteOutput's last
	full         bool     // its output cannot be kept within the limit; noteOutput's
	// spawning: two keepers of one tree are not started at once. One that does not answer keeps no other tree waiting.
	spawning sync.Mutex
	// keeperYields says that the keeper was told to end, and give way to another one.
	keeperYields atomic.Bool
	output       heldOutput
	readers      *semaphore.Weighted // see BetweenPoints
}

// carryAnew forgets what a migration's target has of the files, and takes note of another one, "" for none. Host.mu is held.
func (e *entry) resetCarriedLocked(id migration.ID) {
	if e.mirror != nil {
		e.mirror.Close()
	}
	e.inMemory.close()
	e.supplied.close()
	e.supplied = supplied{}
	e.carried, e.carrier, e.mirror, e.inMemory = nil, id, nil, nil
}

// Open reads the records, meets the keepers again and finds out what became of the trees while no worker ran.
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

// entry is the workload of that name, made if there is none; the record of a new one is "gone" at epoch 0.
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

// known is the workload of that name if this host lists it.
func (h *Host) known(name string) (*entry, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e := h.all[name]
	if e == nil || e.rec.State == gone || e.rec.State == reserved {
		return nil, errs.New(errs.NotFound, "workload %s is not on this host", name).WithNext("list them with `drover workloads`")
	}
	return e, nil
}

// take waits for its turn with e; the returned function ends it.
func (e *entry) take(ctx context.Context) (func(), error) {
	select {
	case e.turn <- struct{}{}:
		return func() { <-e.turn }, nil
	case <-ctx.Done():
		return nil, errs.New(errs.KindOf(ctx.Err()), "workload %s is busy: %w", e.name, ctx.Err())
	}
}

// record is a copy of what is known of e.
func (h *Host) record(e *entry) record {
	h.mu.Lock()
	defer h.mu.Unlock()
	return e.rec
}

// put makes r what is known of e, on the disk first.
func (h *Host) put(e *entry, r record) error {
	if err := h.store.save(r); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	e.rec = r
	return nil
}

// mayChange refuses what is older than what was seen, and what would touch a tree that is being moved.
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
