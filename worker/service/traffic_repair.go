package service

import (
	"context"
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
	"drover/worker/tree/cgroup"
)

// lockTimeout is how long a repair waits for the lock of its workload. The next check tries again.
const lockTimeout = time.Second

// KeepNetwork repairs the workloads' addresses, fences, barriers and held output in the background, until stop is called.
// It begins with those that an earlier worker has left, so call it before the migrations are taken up.
func (h *Host) KeepNetwork(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	checker := address.NewChecker(&h.here.Addresses)
	for _, r := range h.networked() {
		h.resumeNetwork(r)
	}
	var checks sync.WaitGroup
	for name, check := range map[string]func(context.Context) []reason.Reason{
		"addresses": func(ctx context.Context) []reason.Reason {
			var all []address.Address
			for _, r := range h.networked() {
				all = append(all, h.here.Address(r.Spec))
			}
			return checker.Check(ctx, all)
		},
		"barriers":     func(context.Context) []reason.Reason { return h.here.Barriers.Check() },
		"stale copies": h.withdrawStale,
		"held output":  h.checkHeldOutput,
	} {
		checks.Go(func() { h.cfg.Drift.Watch(ctx, name, check) })
	}
	return func() {
		cancel()
		checks.Wait()
		checker.Close()
		h.here.Barriers.Close()
	}
}

// networked returns the records of the workloads that may have something in this host's network.
func (h *Host) networked() []records.Record {
	return slices.DeleteFunc(h.here.Store.All(), func(r records.Record) bool {
		return r.AddressKept != h.boot && (r.Boot != h.boot || !r.Alive() && r.State != records.Reserved)
	})
}

// resumeNetwork tells the checks whether r's address should be reachable or fenced (blocked by the firewall), as an
// earlier worker has left it. An existing fence is never taken for a mistake: that worker may have died before it
// recorded why.
func (h *Host) resumeNetwork(r records.Record) {
	starts := r.Role == migration.Target && r.Cold != nil && !r.Cold.Starts.IsZero()
	if starts && !r.Cold.Discarded {
		h.here.Barriers.Resume(barrierOf(h.here, r), r.State != records.Reserved)
	}
	if len(r.Barred) > 0 && !r.Undoing {
		h.here.Barriers.Resume(barrierOf(h.here, r), false) // if it was lifted, the release is repeated
	}
	a := h.here.Address(r.Spec)
	if !a.Addr().IsValid() {
		return
	}
	fenced := r.State == workload.Fenced || r.IsAbandoned() || r.State == records.Reserved && (!starts || r.Cold.KeepsFence()) ||
		r.IsSource() && (r.Cold != nil && r.Cold.Stopped || cgroup.Group(r.Place.Cgroup).Frozen())
	if !fenced {
		fenced, _ = network.Fenced(h.ctx, a.NetNS(), a.Addr()) // a namespace that is gone has none
	}
	if fenced {
		address.Assume(a, address.Fenced)
	} else {
		address.Assume(a, address.Published)
	}
}

// withdrawStale takes the address away from each fenced copy that still has it, such as one fenced by an earlier
// release.
func (h *Host) withdrawStale(ctx context.Context) (problems []reason.Reason) {
	due := func(r records.Record) bool {
		return r.State == workload.Fenced && address.IsOnlyFenced(h.here.Address(r.Spec))
	}
	for _, r := range slices.DeleteFunc(h.networked(), func(r records.Record) bool { return !due(r) }) {
		problems = append(problems, h.lockAndRepair(ctx, "the fence", r.Spec.Name, func(r records.Record) error {
			if !due(r) {
				return nil
			}
			return h.here.Address(r.Spec).Withdraw(ctx)
		})...)
	}
	return problems
}

// checkHeldOutput puts back the rules that hold a workload's output.
func (h *Host) checkHeldOutput(ctx context.Context) (problems []reason.Reason) {
	damaged := func(r records.Record) bool {
		return r.OutputHeld && h.service(r.Spec.Name).heldOutput.isOpen() && !heldoutput.Intact(h.here.Address(r.Spec).NetNS())
	}
	for _, r := range slices.DeleteFunc(h.networked(), func(r records.Record) bool { return !damaged(r) }) {
		problems = append(problems, h.lockAndRepair(ctx, "the rules that hold the output", r.Spec.Name, func(r records.Record) error {
			if !damaged(r) {
				return nil
			}
			h.log.Warn("the rules that hold a workload's output were removed, so clients may have seen more than its points have", "workload", r.Spec.Name)
			return heldoutput.Restore(h.here.Address(r.Spec).NetNS())
		})...)
	}
	return problems
}

// lockAndRepair calls repair with a workload's record under its lock, and returns the problem if that fails.
func (h *Host) lockAndRepair(ctx context.Context, what, name string, repair func(records.Record) error) []reason.Reason {
	soon, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	svc := h.service(name)
	if err := svc.withLock(soon, func() error { return repair(svc.Record()) }); err != nil {
		return []reason.Reason{host.Unrepaired(what+" of "+name, err)}
	}
	return nil
}
