package workloads

import (
	"context"
	"slices"
	"sync"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/internal/host/drift"
	"drover/worker/internal/network"
	"drover/worker/internal/network/address"
	"drover/worker/internal/network/heldoutput"
	"drover/worker/internal/state/records"
	"drover/worker/internal/tree/cgroup"
)

// repairTurnWithin is how long a repair waits for the turn of its workload. The next check tries again.
const repairTurnWithin = time.Second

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
	return slices.DeleteFunc(h.store.All(), func(r records.Record) bool {
		return r.AddressKept != h.boot && (r.Boot != h.boot || !r.Alive() && r.State != records.Reserved)
	})
}

// resumeNetwork finds out what an earlier worker has meant r's address and barrier to be. A fence that stands is never
// taken for a mistake: that worker may have died before it recorded why.
func (h *Host) resumeNetwork(r records.Record) {
	starts := r.Role == migration.Target && r.Cold != nil && !r.Cold.Starts.IsZero()
	if starts && !r.Cold.Discarded {
		h.here.Barriers.Resume(h.barrier(r), r.State != records.Reserved)
	}
	a := h.here.Address(r.Spec)
	if !a.Addr().IsValid() {
		return
	}
	fenced := r.State == workload.Fenced || r.IsAbandoned() || r.State == records.Reserved && !starts ||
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

// withdrawStale has each fenced copy give its address up that has not yet, such as one of an earlier release.
func (h *Host) withdrawStale(ctx context.Context) (problems []reason.Reason) {
	due := func(r records.Record) bool {
		return r.State == workload.Fenced && address.IsOnlyFenced(h.here.Address(r.Spec))
	}
	for _, r := range slices.DeleteFunc(h.networked(), func(r records.Record) bool { return !due(r) }) {
		problems = append(problems, h.repairInTurn(ctx, "the fence", r.Spec.Name, func(r records.Record) error {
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
		return r.OutputHeld && h.entry(r.Spec.Name).output.isOpen() && !heldoutput.Intact(h.here.Address(r.Spec).NetNS())
	}
	for _, r := range slices.DeleteFunc(h.networked(), func(r records.Record) bool { return !damaged(r) }) {
		problems = append(problems, h.repairInTurn(ctx, "the rules that hold the output", r.Spec.Name, func(r records.Record) error {
			if !damaged(r) {
				return nil
			}
			h.log.Warn("the rules that hold a workload's output were removed, so clients may have seen more than its points have", "workload", r.Spec.Name)
			return heldoutput.Restore(h.here.Address(r.Spec).NetNS())
		})...)
	}
	return problems
}

// repairInTurn calls repair with a workload's record during its turn, and returns the problem if that fails.
func (h *Host) repairInTurn(ctx context.Context, what, name string, repair func(records.Record) error) []reason.Reason {
	soon, cancel := context.WithTimeout(ctx, repairTurnWithin)
	defer cancel()
	e := h.entry(name)
	if err := e.with(soon, func() error { return repair(h.record(e)) }); err != nil {
		return []reason.Reason{drift.Unrepaired(what+" of "+name, err)}
	}
	return nil
}
