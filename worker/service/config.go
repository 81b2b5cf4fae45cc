package service

import (
	"context"
	"log/slog"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/track"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/host"
	"drover/worker/keeper"
	"drover/worker/network"
	"drover/worker/network/address"
	"drover/worker/network/routed"
	"drover/worker/resources"
)

// Config holds a Host's directories and dependencies.
type Config struct {
	Host     string // its name; without one, local connections are not recorded
	StateDir string // records and output; survives a reboot
	RunDir   string // keepers and images; lost in a reboot
	CRIU     string // path of criu, "" looks in PATH
	Binary   string // drover's executable, for keepers; "" is the running one
	Debug    bool
	// OutputLimit is how many bytes of each of a workload's two streams are kept; 0 is all.
	OutputLimit int64
	// CRIUConnections leaves all connections of restore points to CRIU.
	CRIUConnections bool
	// CRIUTasks does the same for threads and processes.
	CRIUTasks bool

	// Inspect finds the options CRIU needs for a tree, and the pids (in its own namespace) that are stopped by a signal.
	// nil takes the options that are safe for any tree.
	Inspect func(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error)
	// Doctor inspects a workload as for a move. It may be nil.
	Doctor func(ctx context.Context, name string) (workerapi.Inventory, error)
	// Frozen checks a tree while it is dumped. held says that it will exist while its copy is restored. It may be nil.
	Frozen func(spec workload.Spec, t engine.Tree, held bool) error
	// Wants returns the programs or root that this host lacks for an incoming tree. It may be nil.
	Wants func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error)
	// Find discovers the directories to include in w's checkpoints and restore points. Vacant fails if a restore must
	// not replace dir with such a directory. Both may be nil.
	Find   func(ctx context.Context, w workload.Status, here []workload.Status, changed []string) ([]string, error)
	Vacant func(ctx context.Context, dir string) error
	// Fit checks that this host can dump and restore trees. It is called before anything is changed, and may be nil.
	Fit func() error
	// Listening returns the listeners in the network of a process, or in the host's for 0. Cold moves need it.
	Listening func(pid int) []workerapi.Listener
	// Features returns what this host's CRIU can do. It may be nil.
	Features func(context.Context) engine.Features
	// Tracker makes the tracker of that name for a tree; "" chooses the best one.
	Tracker func(ctx context.Context, name string, t engine.Tree) (track.Tracker, error)
	// Prober finds out whether another machine has a workload's address. Open makes one if it is nil.
	Prober *network.Prober
	// Router is this host's part of the cluster networks. It may be nil.
	Router *routed.Router
	// Drift takes the problems that this host cannot repair. It may be nil.
	Drift *host.DriftBoard
	// Leased reports whether this host enforces a lease of the workload. It may be nil.
	Leased func(name string) bool
	// MayHaveRun lists the unfinished live moves to this host that have had COMMIT, according to its journal.
	MayHaveRun []migration.ID
	// OnExit is called, from a goroutine of its own, when a workload has ended that was not being moved.
	OnExit func(workload.Status)
	Log    *slog.Logger

	// Parts is nil except in tests.
	Parts *Parts

	parent *resources.Host // set for a drill's Host: the resources of the worker's own Host
}

// Parts are what a test of moves fakes: the engine, the driver and the network. Such a Host shares its machine with others,
// so like a drill's it leaves the machine's jobs, files and firewall alone.
type Parts struct {
	Keeper  func(name string) keeper.Keeper
	Driver  func(workload.Spec) driver.Driver
	Address func(workload.Spec) address.Address
	Boot    string // takes the place of the kernel's boot id
	Cgroups string // takes the place of the mount of cgroup v2
}

// ownsMachine reports whether this is the one Host of its machine.
func (c Config) ownsMachine() bool { return c.parent == nil && c.Parts == nil }

// features returns what this host's CRIU can do, or nothing if that is unknown.
func (c Config) features(ctx context.Context) engine.Features {
	if c.Features == nil {
		return engine.Features{}
	}
	return c.Features(ctx)
}

// restoresLazily reports whether this host's CRIU can restore a tree before its memory is there.
func (c Config) restoresLazily(ctx context.Context) bool {
	if c.Features != nil {
		return c.Features(ctx).LazyPages
	}
	f, _ := criu.New(criu.Config{Path: c.CRIU}).Probe(ctx) // the restore reports a CRIU that does not work
	return f.LazyPages
}
