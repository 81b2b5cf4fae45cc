package service

import (
	"cmp"
	"context"
	"slices"

	"drover/worker/driver/container/manager"
	"drover/worker/driver/kinds"
	"drover/worker/records"
)

// pinName keeps the name of r's container pinned for as long as the workload would follow a new container of that name.
// At other times nothing would lift the block that a boot puts on that one.
func (g *guard) pinName(ctx context.Context, r records.Record, all []records.Record) (err error) {
	if c, has := namedContainer(r); !has || manager.NameIs(c, g.ownsName(r, c, all)) {
		return nil
	}
	g.tryLocking(ctx, r.Spec.Name, func(_ *Service, r records.Record) {
		if c, has := namedContainer(r); has {
			err = manager.PinName(c, g.ownsName(r, c, all))
		}
	})
	return err
}

// ownsName reports whether r is pinned and may run here, and no other workload has a container of c's name.
func (g *guard) ownsName(r records.Record, c manager.Container, all []records.Record) bool {
	return restraintOf(r, g.host.boot).Pinned && r.Stopping == "" && !slices.ContainsFunc(all, func(o records.Record) bool {
		other, has := namedContainer(o)
		return has && o.Spec.Name != r.Spec.Name && o.State != records.Gone && other.Manager == c.Manager && other.Name == c.Name
	})
}

// namedContainer returns the container that is guarded for r, with the name by which its successor is found.
func namedContainer(r records.Record) (c manager.Container, has bool) {
	guarded := kinds.Driver(r.Spec).Guard.Guarded(r)
	if guarded == nil {
		return c, false
	}
	_, name := r.Spec.Container()
	c = *guarded
	c.Name = cmp.Or(c.Name, name)
	return c, true
}
