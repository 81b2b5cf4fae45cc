package coordinator

import (
	"context"

	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/pki"
)

// recordHold records which hosts a workload's output waits for under an order, and returns the order's number. It
// returns 0 if the output is not to be held.
func (c *Coordinator) recordHold(ctx context.Context, a protect.Action) (uint64, error) {
	w, err := c.workloadRecord(a.Workload)
	if err != nil || w.Protection == nil || !w.Protection.HoldOutput {
		return 0, err
	}
	hold := record.OutputHold{Name: w.Name, Epoch: a.Order.Epoch, Hosts: a.Order.Hosts()}
	if !w.Output.Names(hold.Hosts) {
		if _, err := c.node.Propose(ctx, pki.Coordinator(c.cfg.Name).String(), hold); err != nil {
			return 0, err
		}
		if w, err = c.workloadRecord(a.Workload); err != nil {
			return 0, err
		}
	}
	if !w.Output.Names(hold.Hosts) || w.Epoch != hold.Epoch {
		return 0, errs.New(errs.Conflict, "%s has changed meanwhile", w.Name)
	}
	return w.Output.Order, nil
}

// mayHoldOutput refuses a protection with held output for a workload or a host that cannot have it.
func mayHoldOutput(w record.Workload, owner protect.Host) error {
	switch {
	case !w.Protection.HoldOutput:
		return nil
	case owner.NoHeldOutput:
		return errs.New(errs.Unavailable, "host %s runs an older release, which cannot hold output", w.Owner).
			WithNext("upgrade it")
	}
	return w.Spec.MayHoldOutput()
}
