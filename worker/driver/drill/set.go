package drill

import (
	"cmp"
	"context"
	"net/netip"
	"path/filepath"
	"slices"

	"drover/internal/model/workload"
	"drover/worker/barrier"
	"drover/worker/network"
	"drover/worker/network/address"
	"drover/worker/resources"
)

// The copies of a set's members find each other as the members do. Those from the host's network share one namespace, the
// hub, and the others have a link to it. All volumes lie below one directory, each at its own path, so that those in
// common are in common here too.

// The barriers of a set's drill, besides those of its restores.
const (
	described barrier.Point = "described"
	Probed    barrier.Point = "probed" // no copy is needed any more
)

// member describes one copy to the others.
type member struct {
	netns   string
	own     bool       // the original has a network of its own
	address netip.Addr // of the original; zero if it has none
	held    []netip.Addr
	inside  address.Address // of the copy
	dir     string          // where it would keep the volumes of all
	volumes []workload.Volume
	first   *string // in the first member: the namespace that the first copy from the host's network has made
	joined  *string // in the first member with an address: the namespace that the first copy with that address has made
}

// Join changes spec, the isolated form of was, for a copy that is drilled with its set. ownNetwork says that the original
// has a network namespace. dir is where this copy's drill keeps volumes. held are addresses of the host at which any member
// may listen: DrillRequest.Held, and that of a container's published ports.
func Join(ctx context.Context, h *resources.Host, spec *workload.Spec, was workload.Spec, ownNetwork bool, dir string, held []netip.Addr) error {
	set := barrier.RestoreMemberOf(ctx)
	if !ownNetwork {
		spec.Address, spec.Gateway, spec.Network, spec.Publish = "", "", "", nil
		if err := address.Isolate(spec); err != nil {
			return err
		}
	}
	prefix, _ := netip.ParsePrefix(was.Address) // it may have none
	me := member{netns: h.Address(*spec).NetNS(), own: ownNetwork, address: prefix.Addr(), held: held, inside: h.Address(*spec), dir: dir, volumes: was.Volumes, first: new(string), joined: new(string)}
	all, err := barrier.PoolInRestore(ctx, set, described, me)
	if err != nil {
		return err
	}
	for i, v := range was.Volumes {
		if !v.Shared {
			spec.Volumes[i].Host = filepath.Join(all[0].dir, v.Host)
		}
	}
	set.Sees = map[string]string{}
	var addresses, onHost []netip.Addr
	for _, m := range all {
		for _, v := range m.volumes {
			if !v.Shared {
				set.Sees[v.Host] = filepath.Join(all[0].dir, v.Host)
			}
		}
		addresses, onHost = append(addresses, m.inside.Addr(), m.address), append(onHost, m.held...)
	}
	shared := all[0].first
	if ownNetwork {
		addresses = slices.DeleteFunc(addresses, func(a netip.Addr) bool { return !a.IsValid() || a == me.address })
		// Containers with one address have one namespace, and the first of them links it.
		twin := all[slices.IndexFunc(all, func(m member) bool {
			return m.netns == me.netns || m.own && me.address.IsValid() && m.address == me.address
		})]
		set.BeforePrepare = func() error {
			if *twin.joined == "" {
				*twin.joined = me.netns
				return nil
			}
			return network.Alias(*twin.joined, me.netns)
		}
		set.BeforeRun = func() error {
			if hub := cmp.Or(*shared, all[0].netns); hub != me.netns && twin.netns == me.netns {
				return network.LinkToHub(me.netns, hub, slices.IndexFunc(all, func(m member) bool { return m.netns == me.netns }), me.address, addresses)
			}
			return nil
		}
		return nil
	}
	set.BeforePrepare = func() (err error) {
		if *shared == "" {
			*shared, err = me.netns, me.inside.Attach(ctx, true)
		} else {
			err = network.Alias(*shared, me.netns)
		}
		for _, addr := range append([]netip.Addr{me.address}, onHost...) {
			if err == nil && addr.IsValid() {
				err = network.AddLocal(me.netns, addr)
			}
		}
		return err
	}
	return nil
}
