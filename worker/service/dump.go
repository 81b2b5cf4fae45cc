package service

import (
	"context"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/driver"
	"drover/worker/keeper"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// dumpOptions combines the options from inspecting the tree with those for the mounts and namespaces that drover set
// up.
func (svc *Service) dumpOptions(ctx context.Context, r records.Record) (engine.Options, error) {
	opts := driver.SafeOptions
	if svc.host.cfg.Inspect != nil && !resources.GonePid(r.Pid) {
		inspected, _, err := svc.host.cfg.Inspect(ctx, r.Spec, r.Tree())
		if err != nil {
			return opts, errs.New(errs.KindOf(err), "inspect service %s: %w", r.Spec.Name, err)
		}
		opts = driver.WithSafe(inspected)
	}
	opts.NoRing = r.Spec.Traits().Sandboxed && r.Spec.NoIOUring && svc.mayHideFilter(ctx, r)
	external, err := svc.host.driver(r.Spec).Source.External(ctx, svc.host.here, r)
	opts.External = driver.MergeExternal(opts.External, external)
	return opts, err
}

// dumpEngine returns the engine that dumps r's tree through its keeper k.
func (svc *Service) dumpEngine(k keeper.Keeper, r records.Record) engine.Engine {
	var check func(engine.Tree) error
	if svc.host.cfg.Frozen != nil {
		check = func(t engine.Tree) error { return svc.host.cfg.Frozen(r.Spec, t, r.Role == migration.Source) }
	}
	return svc.host.driver(r.Spec).DumpEngine(svc.host.here, r, k, check)
}

// recordNetworkLock notes in r the network lock of a dump that left the tree stopped, and removes the lock of any
// earlier such dump. A network lock is the set of firewall rules that drop the packets of dumped TCP connections.
func (svc *Service) recordNetworkLock(r *records.Record) error {
	lock := svc.host.here.Keeper(r.Spec.Name).NetworkLock()
	if lock == "" || lock == r.Place.Lock { // this was done before
		return nil
	}
	if err := svc.host.here.RemoveLock(r.Spec, r.Place.Lock); err != nil {
		return err
	}
	r.Place.Lock = lock
	return nil
}

// unlockDead removes the network lock of a tree whose final state is dead. It removes the address and the processes
// first, because without the lock the host would reset the tree's connections.
func (svc *Service) unlockDead(ctx context.Context, k keeper.Keeper, r records.Record) error {
	lock := k.NetworkLock()
	if lock == "" { // this was done before
		return nil
	}
	if err := svc.host.here.Disconnect(ctx, r.Spec); err != nil {
		return err
	}
	if err := cgroup.Group(r.Place.Cgroup).Kill(ctx); err != nil {
		return err
	}
	return svc.host.here.RemoveLock(r.Spec, lock)
}

// shutGate holds back new connections to r's tree, so that none is half open at the freeze. stays says that the tree's
// address does not move with it. If that fails, the tree is dumped without a gate, which most trees do not need.
func (svc *Service) shutGate(r records.Record, stays bool, b sockets.Bridged) *sockets.Gate {
	netns := svc.host.driver(r.Spec).Inspector.NetNS(svc.host.here, r)
	stays = stays && (netns == "" || r.Spec.HasOwnNetwork()) // the address in a manager's namespace moves with the tree
	g, err := sockets.ShutGate(sockets.GatedTree{Name: r.Spec.Name, NetNS: netns, Pids: r.Pids(), Stays: stays, Bridged: b})
	if err != nil {
		svc.host.log.Warn("connections that open or close at the freeze may break", "workload", r.Spec.Name, "error", err)
	}
	return g
}

// mayHideFilter reports whether a tree's keeper can hide drover's seccomp filter from the CRIU of this host
// (engine.Options.NoRing). That depends on CRIU's internals, and the keeper may be of an earlier release than the
// worker. Without it, the filter is dumped like any other, which takes a little longer.
func (svc *Service) mayHideFilter(ctx context.Context, r records.Record) bool {
	now := testedKeeper{criu: svc.host.cfg.features(ctx).Version, pid: r.Pid, birth: r.Birth}
	if !engine.Older("4.2.99", now.criu) { // every release was tested with 4.2
		return true
	}
	known := &svc.testedKeeper
	if known.Load() == now {
		return true
	}
	if f, err := svc.host.here.Keeper(r.Spec.Name).Probe(ctx); err != nil || f.Untested() {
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
