package workloads

import (
	"context"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/hooks/treestate"
	"drover/worker/internal/keeper"
	"drover/worker/internal/network/inflight"
	"drover/worker/internal/snapshot"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// dumpOptions combines the options from inspecting the tree with those for the mounts and namespaces that drover set
// up.
func (h *Host) dumpOptions(ctx context.Context, r records.Record) (engine.Options, error) {
	opts := treestate.SafeOptions
	if h.cfg.Look != nil && !resources.GonePid(r.Pid) {
		looked, _, err := h.cfg.Look(ctx, r.Spec, r.Tree())
		if err != nil {
			return opts, errs.New(errs.KindOf(err), "look at workload %s: %w", r.Spec.Name, err)
		}
		opts = treestate.WithSafe(looked)
	}
	opts.NoRing = r.Spec.Traits().Sandboxed && r.Spec.NoIOUring && h.mayHideFilter(ctx, r)
	external, err := drivers.For(r.Spec).Source.External(ctx, h.here, r)
	opts.External = treestate.Merge(opts.External, external)
	return opts, err
}

// refresh brings what a workload's record says of its container up to date, and returns the record. The caller holds e's
// turn.
func (h *Host) refresh(ctx context.Context, e *entry) (records.Record, error) {
	r := h.record(e)
	if !r.Spec.Traits().Recreated || r.State != workload.Running {
		return r, nil
	}
	if err := drivers.For(r.Spec).Source.Refresh(ctx, &r); err != nil {
		return r, err
	}
	return r, h.store.Put(r)
}

// dumper returns the engine that dumps r's tree through its keeper k.
func (h *Host) dumper(k *keeper.Client, r records.Record) engine.Engine {
	var check func(engine.Tree) error
	if h.cfg.Frozen != nil {
		check = func(t engine.Tree) error { return h.cfg.Frozen(r.Spec, t, r.Role == migration.Source) }
	}
	return drivers.For(r.Spec).DumpEngine(h.here, r, k, check)
}

// subject returns r's tree for a checkpoint or for restore points.
func (h *Host) subject(ctx context.Context, r records.Record) snapshot.Subject {
	return snapshot.Subject{
		Host: h.here, Driver: drivers.For(r.Spec), Record: r, Engine: h.dumper(h.here.Keeper(r.Spec.Name), r), CRIU: h.cfg.features(ctx).Version,
		Configuration: func(ctx context.Context) *workerapi.Configuration { return h.configuration(ctx, r) },
	}
}

// recordNetworkLock notes the network lock of a dump that left the tree stopped, and removes the lock of any earlier
// such dump. A dump that is undone removes only its own lock.
func (h *Host) recordNetworkLock(r *records.Record) error {
	lock := h.here.Keeper(r.Spec.Name).NetworkLock()
	if lock == "" || lock == r.Place.Lock { // this was done before
		return nil
	}
	if err := h.here.RemoveLock(r.Spec, r.Place.Lock); err != nil {
		return err
	}
	r.Place.Lock = lock
	return nil
}

// unlockDead removes the network lock of a tree whose final state is dead. It removes the address and the processes
// first, because without the lock the host would reset the tree's connections.
func (h *Host) unlockDead(ctx context.Context, k *keeper.Client, r records.Record) error {
	lock := k.NetworkLock()
	if lock == "" { // this was done before
		return nil
	}
	if err := h.here.Disconnect(ctx, r.Spec); err != nil {
		return err
	}
	if err := cgroup.Group(r.Place.Cgroup).Kill(ctx); err != nil {
		return err
	}
	return h.here.RemoveLock(r.Spec, lock)
}

// shut holds back new connections to r's tree; stays sets inflight.Tree.Stays. If that fails, the tree is dumped
// without a gate, which most trees do not need.
func (h *Host) shut(r records.Record, stays bool, b inflight.Bridged) *inflight.Gate {
	netns := drivers.For(r.Spec).Inspector.NetNS(h.here, r)
	stays = stays && (netns == "" || r.Spec.HasOwnNetwork()) // the address in a manager's namespace moves with the tree
	g, err := inflight.Shut(inflight.Tree{Name: r.Spec.Name, NetNS: netns, Pids: r.Pids(), Stays: stays, Bridged: b})
	if err != nil {
		h.log.Warn("connections that open or close at the freeze may break", "workload", r.Spec.Name, "error", err)
	}
	return g
}
