package snapshot

import (
	"context"
	"errors"

	"drover/worker/driver"
	"drover/worker/network"
	"drover/worker/records"
	"drover/worker/resources"
)

// recreate has the workload's manager create it, in step with the other members of its set.
func (x Restoration) recreate(ctx context.Context, arrival driver.Arrival, r *records.Record, u *resources.Undo) error {
	c := x.Manifest.Setup.Container
	return x.Set.Create(ctx, c != nil && c.Needs.NetworkOf != "", func() error { return arrival.Recreate(ctx, r, u, x.From.Stored(x.Manifest)) })
}

// recreateEnded is recreate for a workload that is started afresh. Meanwhile the host has a container's address, fenced,
// because its manager binds the ports that any member publishes there.
func (x Restoration) recreateEnded(ctx context.Context, r *records.Record, u *resources.Undo) error {
	at, attached := x.Host.Address(r.Spec), false
	err := x.Set.Prepare(ctx, func() error {
		if !r.Spec.IsContainer() || !at.Addr().IsValid() || r.Spec.Network != "" {
			return nil
		}
		if has, err := network.HasAddress(at.Addr()); has || err != nil {
			return err
		}
		attached = true
		return at.Attach(ctx, true)
	})
	if err == nil {
		err = x.recreate(ctx, x.Driver.Target.Arrive(x.Host, *r), r, u)
	}
	if attached {
		err = errors.Join(err, at.Detach(context.WithoutCancel(ctx)))
	}
	return err
}
