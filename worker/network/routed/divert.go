package routed

import (
	"cmp"
	"io"
	"net/netip"
	"time"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/internal/linux/nft"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// divertFor bounds each step of a diversion, even if this process hangs.
const divertFor = 10 * time.Second

// Diversion sends a running workload's packets to the target of its move, which queues them. It ends if this process
// dies, so a tree that is never frozen is not cut off. Router.Close makes it permanent.
type Diversion struct {
	r     *Router
	addr  netip.Addr
	link  int
	owner io.Closer
	// The set requests contains the address while new connections are diverted, and the set all while every packet is.
	requests, all *nftables.Set
	c             *nftables.Conn
}

// Divert prepares a diversion to a host, and diverts nothing yet. The caller ends it.
func (r *Router) Divert(addr netip.Addr, target string) (*Diversion, error) {
	d := &Diversion{r: r, addr: addr}
	err := r.at(addr, "divert the packets for", func(h *netlink.Handle, p place) (err error) {
		m, ok := r.view.Members[target]
		if !ok || p.index == 0 || r.tunnel.index == 0 {
			return errs.New(errs.Unavailable, "there is no tunnel to %s", target)
		}
		gateway := routes.HostAddress(m.Number, addr)
		err = cmp.Or(r.tunnel.addPeer(h, r.tunnel.queue, m, []netip.Addr{addr}), h.RouteReplace(r.tunnel.via(addr, gateway, r.tunnel.queue, r.cfg.Table, hereMetric)))
		if err != nil {
			return err
		}
		table := tableFor(addr, "drover-divert-"+LinkOf(addr)[len(linkPrefix):])
		if d.c, d.owner, err = nft.Own(table); err != nil {
			return err
		}
		if err := d.addRules(table, p, gateway); err != nil {
			d.owner.Close()
			return err
		}
		r.diversions[addr], d.link = gateway, r.tunnel.queue
		return nil
	})
	return d, err
}

func (d *Diversion) addRules(t *nftables.Table, p place, gateway netip.Addr) (err error) {
	d.requests = &nftables.Set{Table: t, Name: "requests", ID: 1, KeyType: addressType(d.addr), HasTimeout: true, Timeout: divertFor}
	d.all = &nftables.Set{Table: t, Name: "all", ID: 2, KeyType: addressType(d.addr), HasTimeout: true, Timeout: divertFor}
	if err := cmp.Or(d.c.AddSet(d.requests, nil), d.c.AddSet(d.all, nil)); err != nil {
		return err
	}
	// A mark comes after the translation of published ports. An address of the host cannot be routed away, and the host's
	// own packets for it come in by the loopback.
	priority, send := afterDNAT+1, mark(d.r.cfg.Mark)
	if p.held {
		priority, send = beforeFences-1, append(nft.Load(1, gateway.AsSlice()), sendOn(d.r.tunnel.queue)...)
	}
	chains := []func(...nft.Part){addChain(d.c, t, "prerouting", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, priority)}
	if !p.held {
		chains = append(chains, addChain(d.c, t, "output", nftables.ChainTypeRoute, nftables.ChainHookOutput, priority))
	}
	for _, add := range chains {
		add(nft.Not(nft.AddressIs(nft.Destination, d.addr)), nft.Accept)
		add(nft.AddressIs(nft.Source, d.addr), nft.Accept)
		add(nft.MarkIs(network.CRIUMark), nft.Accept)
		add(nft.IsSYN, nft.AddressIn(nft.Destination, d.addr, d.requests), send)
		add(nft.AddressIn(nft.Destination, d.addr, d.all), send)
	}
	return d.c.Flush()
}

// Link returns the index of the link by which the diverted packets leave.
func (d *Diversion) Link() int { return d.link }

// Requests diverts new connections, and lets all else reach the workload.
func (d *Diversion) Requests() error { return d.set(d.requests, d.all) }

// All diverts every packet.
func (d *Diversion) All() error { return d.set(d.all) }

func (d *Diversion) set(on *nftables.Set, off ...*nftables.Set) error {
	for _, s := range off {
		d.c.FlushSet(s)
	}
	err := cmp.Or(d.c.SetAddElements(on, []nftables.SetElement{{Key: d.addr.AsSlice()}}), d.c.Flush())
	return errs.WrapAs(errs.Failed, err, "divert the packets for %s", d.addr)
}

// End ends the diversion, unless Router.Close has made it permanent. It may wait for an RCU grace period.
func (d *Diversion) End() error {
	d.owner.Close()
	return d.r.at(d.addr, "stop diverting", func(h *netlink.Handle, p place) error {
		if delete(d.r.diversions, d.addr); !p.released(h) {
			return nil
		}
		return d.r.awaitLocked(h, p)
	})
}
