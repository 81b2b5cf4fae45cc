package service

import (
	"context"
	"log/slog"
	"sync/atomic"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/driver/kinds"
	"drover/worker/keeper"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// The code in dump*.go has what moves, checkpoints and restore points share when they dump a process tree with CRIU: the
// options, the engine, the firewall rules that CRIU leaves, and the undoing of a dump that did not finish. Start with
// Dumper.

// Dumper prepares and cleans up the dumps of a host's trees.
type Dumper struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Keepers  *Keepers

	// Inspect finds the options that CRIU needs for a tree. It may be nil.
	Inspect func(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error)
	// Frozen checks a tree while it is frozen for its dump. It may be nil.
	Frozen func(spec workload.Spec, t engine.Tree, held bool) error
	// Features returns what this host's CRIU can do.
	Features func(context.Context) engine.Features

	tested Table[atomic.Value] // a testedKeeper
}

// Options combines the options from inspecting the tree with those for the mounts and namespaces that drover set
// up.
func (du *Dumper) Options(ctx context.Context, r records.Record) (engine.Options, error) {
	opts := driver.SafeOptions
	if du.Inspect != nil && !resources.GonePid(r.Pid) {
		inspected, _, err := du.Inspect(ctx, r.Spec, r.Tree())
		if err != nil {
			return opts, errs.New(errs.KindOf(err), "inspect service %s: %w", r.Spec.Name, err)
		}
		opts = driver.WithSafe(inspected)
	}
	opts.NoRing = r.Spec.Traits().Sandboxed && r.Spec.NoIOUring && du.mayHideFilter(ctx, r)
	external, err := kinds.Driver(r.Spec).Source.External(ctx, du.Here, r)
	opts.External = driver.MergeExternal(opts.External, external)
	return opts, err
}

// Engine returns the engine that dumps r's tree through its keeper k.
func (du *Dumper) Engine(k *keeper.Client, r records.Record) engine.Engine {
	var check func(engine.Tree) error
	if du.Frozen != nil {
		check = func(t engine.Tree) error { return du.Frozen(r.Spec, t, r.Role == migration.Source) }
	}
	return kinds.Driver(r.Spec).DumpEngine(du.Here, r, k, check)
}

// RecordNetworkLock notes in r the network lock of a dump that left the tree stopped, and removes the lock of any
// earlier such dump. A network lock is the set of firewall rules that drop the packets of dumped TCP connections.
func (du *Dumper) RecordNetworkLock(r *records.Record) error {
	lock := du.Here.Keeper(r.Spec.Name).NetworkLock()
	if lock == "" || lock == r.Place.Lock { // this was done before
		return nil
	}
	if err := du.Here.RemoveLock(r.Spec, r.Place.Lock); err != nil {
		return err
	}
	r.Place.Lock = lock
	return nil
}

// UnlockDead removes the network lock of a tree whose final state is dead. It removes the address and the processes
// first, because without the lock the host would reset the tree's connections.
func (du *Dumper) UnlockDead(ctx context.Context, k *keeper.Client, r records.Record) error {
	lock := k.NetworkLock()
	if lock == "" { // this was done before
		return nil
	}
	if err := du.Here.Disconnect(ctx, r.Spec); err != nil {
		return err
	}
	if err := cgroup.Group(r.Place.Cgroup).Kill(ctx); err != nil {
		return err
	}
	return du.Here.RemoveLock(r.Spec, lock)
}

// ShutGate holds back new connections to r's tree, so that none is half open at the freeze. stays says that the tree's
// address does not move with it. If that fails, the tree is dumped without a gate, which most trees do not need.
func (du *Dumper) ShutGate(r records.Record, stays bool, b sockets.Bridged) *sockets.Gate {
	netns := kinds.Driver(r.Spec).Inspector.NetNS(du.Here, r)
	stays = stays && (netns == "" || r.Spec.HasOwnNetwork()) // the address in a manager's namespace moves with the tree
	g, err := sockets.ShutGate(sockets.GatedTree{Name: r.Spec.Name, NetNS: netns, Pids: r.Pids(), Stays: stays, Bridged: b})
	if err != nil {
		du.Log.Warn("connections that open or close at the freeze may break", "workload", r.Spec.Name, "error", err)
	}
	return g
}

// mayHideFilter reports whether a tree's keeper can hide drover's seccomp filter from the CRIU of this host
// (engine.Options.NoRing). That depends on CRIU's internals, and the keeper may be of an earlier release than the
// worker. Without it, the filter is dumped like any other, which takes a little longer.
func (du *Dumper) mayHideFilter(ctx context.Context, r records.Record) bool {
	now := testedKeeper{criu: du.Features(ctx).Version, pid: r.Pid, birth: r.Birth}
	if !engine.Older("4.2.99", now.criu) { // every release was tested with 4.2
		return true
	}
	known := du.tested.Of(du.Registry.Entry(r.Spec.Name))
	if known.Load() == now {
		return true
	}
	if f, err := du.Here.Keeper(r.Spec.Name).Probe(ctx); err != nil || f.Untested() {
		return false
	}
	known.Store(now)
	return true
}

// testedKeeper says that the keeper of a tree was tested with a version of CRIU. It saves a probe at each restore
// point.
type testedKeeper struct {
	criu  string
	pid   int
	birth uint64
}
