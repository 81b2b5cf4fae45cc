package service

import (
	"errors"
	"io"
	"net/netip"

	"drover/worker/network"
	"drover/worker/network/routed"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/resources"
)

// barrierOf describes the firewall rules that keep clients away from a program that a cold move has started here, or from
// a live member of its set, until the move can no longer be rolled back.
func barrierOf(here *resources.Host, r records.Record) sockets.Barrier {
	a := here.Address(r.Spec)
	b := sockets.Barrier{Workload: r.Spec.Name, Mutes: r.Cold == nil}
	ports := r.Barred // a live member's address is fenced
	if r.Cold != nil {
		b.NetNS = a.NetNS()
		b.Address = a.Addr()
		ports = r.Cold.Blocked
	}
	for _, l := range ports {
		addr, _ := netip.ParseAddr(l.Address) // the zero address matches any
		if l.Follows {
			addr = netip.Addr{}
		}
		at := netip.AddrPortFrom(addr, uint16(l.Port))
		if l.IsUDP() {
			b.UDP = append(b.UDP, at)
		} else {
			b.TCP = append(b.TCP, at)
		}
	}
	return b
}

// Mute drops what the named workloads send out of a link of this host, until the result is closed.
func (h *Host) Mute(link string, names []string) (io.Closer, error) {
	here := h.here
	var senders []network.Sender
	tunnelled := false
	for _, name := range names {
		if r := here.Store.Get(name); r.Listed() { // else it has gone meanwhile
			senders = append(senders, here.Address(r.Spec).Senders(r.Place.Cgroup)...)
			tunnelled = tunnelled || r.Spec.Network != ""
		}
	}
	muted, err := network.Mute(link, senders)
	if err != nil || !tunnelled {
		return muted, err
	}
	inside, err := network.Mute(routed.TunnelLink, senders) // on the link, the tunnel's packets are all the host's
	if err != nil {
		return nil, errors.Join(err, muted.Close())
	}
	return closers{muted, inside}, nil
}

type closers []io.Closer

func (all closers) Close() (err error) {
	for _, c := range all {
		err = errors.Join(err, c.Close())
	}
	return err
}
