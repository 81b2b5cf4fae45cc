package service

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/host"
	"drover/worker/network"
	"drover/worker/network/address"
	"drover/worker/network/heldoutput"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Repairer compares the host's network with the records of its workloads, and puts back what is missing.
type Repairer struct {
	Here     *resources.Host
	Log      *slog.Logger
	Registry *Registry
	Outputs  *Outputs

	// Drift runs periodic checks, and reports what they cannot repair. It may be nil.
	Drift *host.DriftBoard
}

// lockTimeout is how long a repair waits for the lock of its workload. The next check tries again.
const lockTimeout = time.Second

// Start repairs the workloads' addresses, fences, barriers and held output in the background, until stop is called.
// It begins with those that an earlier worker has left, so call it before the migrations are taken up.
func (rp *Repairer) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	checker := address.NewChecker(&rp.Here.Addresses)
	for _, r := range rp.networked() {
		rp.resumeNetwork(r)
	}
	var checks sync.WaitGroup
	for name, check := range map[string]func(context.Context) []reason.Reason{
		"addresses": func(ctx context.Context) []reason.Reason {
			var all []address.Address
			for _, r := range rp.networked() {
				all = append(all, rp.Here.Address(r.Spec))
			}
			return checker.Check(ctx, all)
		},
		"barriers":     func(context.Context) []reason.Reason { return rp.Here.Barriers.Check() },
		"stale copies": rp.withdrawStale,
		"held output":  rp.checkHeldOutput,
	} {
		checks.Go(func() { rp.Drift.Watch(ctx, name, check) })
	}
	return func() {
		cancel()
		checks.Wait()
		checker.Close()
		rp.Here.Barriers.Close()
	}
}

// networked returns the records of the workloads that may have something in this host's network.
func (rp *Repairer) networked() []records.Record {
	return slices.DeleteFunc(rp.Here.Store.All(), func(r records.Record) bool {
		return r.AddressKept != rp.Registry.Boot && (r.Boot != rp.Registry.Boot || !r.Alive() && r.State != records.Reserved)
	})
}

// resumeNetwork tells the checks whether r's address should be reachable or fenced (blocked by the firewall), as an
// earlier worker has left it. An existing fence is never taken for a mistake: that worker may have died before it
// recorded why.
func (rp *Repairer) resumeNetwork(r records.Record) {
	starts := r.Role == migration.Target && r.Cold != nil && !r.Cold.Starts.IsZero()
	if starts && !r.Cold.Discarded {
		rp.Here.Barriers.Resume(barrierOf(rp.Here, r), r.State != records.Reserved)
	}
	if len(r.Barred) > 0 && !r.Undoing {
		rp.Here.Barriers.Resume(barrierOf(rp.Here, r), false) // if it was lifted, the release is repeated
	}
	a := rp.Here.Address(r.Spec)
	if !a.Addr().IsValid() {
		return
	}
	fenced := r.State == workload.Fenced || r.IsAbandoned() || r.State == records.Reserved && (!starts || r.Cold.KeepsFence()) ||
		r.IsSource() && (r.Cold != nil && r.Cold.Stopped || cgroup.Group(r.Place.Cgroup).Frozen())
	if !fenced {
		fenced, _ = network.Fenced(rp.Registry.Context(), a.NetNS(), a.Addr()) // a namespace that is gone has none
	}
	if fenced {
		address.Assume(a, address.Fenced)
	} else {
		address.Assume(a, address.Published)
	}
}

// withdrawStale takes the address away from each fenced copy that still has it, such as one fenced by an earlier
// release.
func (rp *Repairer) withdrawStale(ctx context.Context) (problems []reason.Reason) {
	due := func(r records.Record) bool {
		return r.State == workload.Fenced && address.IsOnlyFenced(rp.Here.Address(r.Spec))
	}
	for _, r := range slices.DeleteFunc(rp.networked(), func(r records.Record) bool { return !due(r) }) {
		problems = append(problems, rp.lockAndRepair(ctx, "the fence", r.Spec.Name, func(r records.Record) error {
			if !due(r) {
				return nil
			}
			return rp.Here.Address(r.Spec).Withdraw(ctx)
		})...)
	}
	return problems
}

// checkHeldOutput puts back the rules that hold a workload's output.
func (rp *Repairer) checkHeldOutput(ctx context.Context) (problems []reason.Reason) {
	damaged := func(r records.Record) bool {
		return r.OutputHeld && rp.Outputs.held.Of(rp.Registry.Entry(r.Spec.Name)).isOpen() && !heldoutput.Intact(rp.Here.Address(r.Spec).NetNS())
	}
	for _, r := range slices.DeleteFunc(rp.networked(), func(r records.Record) bool { return !damaged(r) }) {
		problems = append(problems, rp.lockAndRepair(ctx, "the rules that hold the output", r.Spec.Name, func(r records.Record) error {
			if !damaged(r) {
				return nil
			}
			rp.Log.Warn("the rules that hold a workload's output were removed, so clients may have seen more than its points have", "workload", r.Spec.Name)
			return heldoutput.Restore(rp.Here.Address(r.Spec).NetNS())
		})...)
	}
	return problems
}

// lockAndRepair calls repair with a workload's record under its lock, and returns the problem if that fails.
func (rp *Repairer) lockAndRepair(ctx context.Context, what, name string, repair func(records.Record) error) []reason.Reason {
	soon, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	e := rp.Registry.Entry(name)
	if err := e.WithLock(soon, func() error { return repair(e.Record()) }); err != nil {
		return []reason.Reason{host.Unrepaired(what+" of "+name, err)}
	}
	return nil
}
