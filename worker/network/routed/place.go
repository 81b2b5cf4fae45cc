package routed

import (
	"cmp"
	"crypto/sha256"
	"encoding/base32"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/rawnl"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// LinkOf returns the name of the host's end of the veth pair that leads to a workload's address.
func LinkOf(addr netip.Addr) string {
	sum := sha256.Sum256(addr.AsSlice())
	return linkPrefix + strings.ToLower(base32.HexEncoding.EncodeToString(sum[:]))[:7]
}

// innerOf returns the name of the veth's other end, for an address that the host holds itself.
func innerOf(addr netip.Addr) string { return LinkOf(addr) + "i" }

// nextHop returns the gateway address used on a workload's link. Nobody answers ARP or neighbour discovery for it, so
// the kernel queues packets until Release adds a permanent neighbour entry.
func nextHop(like netip.Addr) netip.Addr {
	if like.Is4() {
		return netip.AddrFrom4([4]byte{169, 254, 1, 1})
	}
	return netip.MustParseAddr("fe80::1")
}

// Limits of the kernel's queue for an unresolved neighbour: its size in bytes, and the seconds after which it is
// dropped.
const queueBytes, queueSeconds = "33554432", "600"

// place describes how a workload's address is attached to this host.
type place struct {
	addr     netip.Addr
	index    int    // of its link; 0 if it has none
	held     bool   // the address is in the host's own network namespace
	workload string // "" until Attach
}

func (r *Router) placeOf(h *netlink.Handle, addr netip.Addr) place {
	l, err := h.LinkByName(LinkOf(addr))
	if err != nil {
		return place{addr: addr}
	}
	return placeAt(addr, l.Attrs())
}

func placeAt(addr netip.Addr, l *netlink.LinkAttrs) place {
	return place{addr: addr, index: l.Index, held: l.NetNsID < 0, workload: l.Alias}
}

// netNSOf returns the path of the namespace that has a workload's sockets, or "" for the host's.
func (r *Router) netNSOf(p place, workload string) string {
	if p.held {
		return ""
	}
	return r.cfg.NetNS(workload)
}

func (p place) neighbour() *netlink.Neigh {
	return &netlink.Neigh{LinkIndex: p.index, IP: nextHop(p.addr).AsSlice(), HardwareAddr: network.VethMAC(), State: netlink.NUD_PERMANENT}
}

// released reports whether the address's link delivers packets instead of queueing them.
func (p place) released(h *netlink.Handle) bool {
	if p.index == 0 {
		return false
	}
	all, _ := h.NeighList(p.index, familyOf(p.addr)) // a link has one entry, so its list is not interrupted
	return slices.ContainsFunc(all, func(n netlink.Neigh) bool { return n.State == netlink.NUD_PERMANENT })
}

// at locks the Router and runs f for the place of an address, which may have no link. what names the action in errors.
func (r *Router) at(addr netip.Addr, what string, f func(*netlink.Handle, place) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return errs.Wrap(withHandle(func(h *netlink.Handle) error { return f(h, r.placeOf(h, addr)) }), "%s %s", what, addr)
}

// Tenant returns the workload that has an address on this host, or "". It may differ from the record's: an address is
// reused when its workload is removed, and a host that was unreachable then may still have the old workload's link.
func (r *Router) Tenant(addr netip.Addr) (workload string) {
	_ = withHandle(func(h *netlink.Handle) error { workload = r.placeOf(h, addr).workload; return nil })
	return workload
}

// Hold makes a link whose other end gives an address to the host itself. To keep it hidden, fence it first.
func (r *Router) Hold(addr netip.Addr, mtu int) error {
	return r.at(addr, "give this host the address", func(h *netlink.Handle, p place) error {
		if p.index == 0 {
			attrs := netlink.NewLinkAttrs()
			attrs.Name, attrs.HardwareAddr, attrs.MTU = LinkOf(addr), network.VethMAC(), mtu
			if err := h.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: innerOf(addr), PeerHardwareAddr: network.VethMAC()}); err != nil {
				return err
			}
		}
		inner, err := h.LinkByName(innerOf(addr))
		if err != nil {
			return err
		}
		// The host must not begin its own connections from an address that moves away.
		const forever = 1<<32 - 1
		a := &netlink.Addr{IPNet: only(addr), Flags: unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE, ValidLft: forever, Scope: unix.RT_SCOPE_UNIVERSE}
		if err := cmp.Or(tune(innerOf(addr)), h.LinkSetARPOff(inner), h.LinkSetUp(inner), h.AddrReplace(inner, a)); err != nil {
			return err
		}
		if addr.Is6() {
			network.AwaitLocal(h, a.IP)
			return nil
		}
		return h.RouteReplace(&netlink.Route{
			Dst: only(addr), Src: r.tunnel.own(addr).AsSlice(), LinkIndex: inner.Attrs().Index, Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL, Scope: netlink.SCOPE_HOST,
			MTU: mtu, // a client on this host will have to cross the tunnel
		})
	})
}

// Attach makes the link of a workload's address ready to queue what a source diverts to it.
func (r *Router) Attach(workload string, addr netip.Addr) error {
	return r.at(addr, "attach", func(h *netlink.Handle, p place) error {
		name, neigh := LinkOf(addr), "ipv4/neigh/"
		if addr.Is6() {
			neigh = "ipv6/neigh/"
		}
		err := cmp.Or(tune(name), sysctl(neigh+name+"/unres_qlen_bytes", queueBytes), sysctl(neigh+name+"/mcast_solicit", queueSeconds),
			h.LinkSetAlias(linkAt(p.index), workload), h.LinkSetUp(linkAt(p.index)), r.awaitLocked(h, p))
		if err != nil || p.released(h) {
			return err
		}
		r.arriving[addr] = true
		_, route := r.routeOfLocked(addr)
		return r.redirectLocked(p, route.Owner)
	})
}

// awaitLocked routes the packets that a move's source diverts to this host onto the address's link, where they queue.
func (r *Router) awaitLocked(h *netlink.Handle, p place) error {
	var err error
	if p.addr.Is4() { // on a link without an address, even rp_filter=2 acts like the strict mode
		err = giveAddress(h, p.index, r.tunnel.own(p.addr))
	}
	if p.held { // a duplicate needs a route to its gateway
		err = cmp.Or(err, h.RouteReplace(&netlink.Route{Dst: only(nextHop(p.addr)), LinkIndex: p.index, Scope: netlink.SCOPE_LINK, Priority: p.index}))
	}
	if err != nil || p.held {
		return cmp.Or(err, put(waiting(p.addr), p.addr.AsSlice(), rawnl.U32(uint32(p.index))))
	}
	return h.RouteReplace(r.tunnel.via(p.addr, nextHop(p.addr), p.index, r.cfg.Table, hereMetric))
}

// redirectLocked forwards the packets for an address that this host holds to the host on which the workload runs. It
// uses nftables, because the kernel delivers to a local address before it consults other routes.
func (r *Router) redirectLocked(p place, to string) error {
	m, ok := r.view.Members[to]
	if !p.held || !ok || to == r.cfg.Host {
		return nil
	}
	return cmp.Or(
		withHandle(func(h *netlink.Handle) error { return r.tunnel.addPeer(h, r.tunnel.queue, m, []netip.Addr{p.addr}) }),
		sendAway(r.view, p.addr, routes.HostAddress(m.Number, p.addr)))
}

// Release routes an address to its link, calls open to lift its fence, and then delivers what has waited. It announces
// the address if its network is announced.
func (r *Router) Release(workload string, addr netip.Addr, open func() error) error {
	return r.release(workload, addr, open, true)
}

// ReleaseAgain is Release for an address whose link was repaired. It has not been elsewhere, so it is not claimed anew.
func (r *Router) ReleaseAgain(workload string, addr netip.Addr) error {
	return r.release(workload, addr, func() error { return nil }, false)
}

func (r *Router) release(workload string, addr netip.Addr, open func() error, anew bool) error {
	return r.at(addr, "release", func(h *netlink.Handle, p place) error {
		if p.index == 0 {
			return errs.New(errs.NotFound, "it has no link on this host")
		}
		delete(r.arriving, addr)
		if r.tunnel.index == 0 { // a tree must not wait for its network; syncPlacesLocked makes up for the routes
			return cmp.Or(open(), h.NeighSet(p.neighbour()))
		}
		if err := r.leadHereLocked(h, p); err != nil {
			r.noteLocked(errs.Wrap(err, "route %s to service %s", addr, workload))
		}
		if err := cmp.Or(open(), h.NeighSet(p.neighbour())); err != nil {
			return err
		}
		route := r.view.Routes[workload]
		if route.Owner != r.cfg.Host {
			route.Epoch++ // as the verdict has it, which the next heartbeat brings
		}
		if err := r.announceLocked(h, p, workload, route.Epoch, anew); err != nil {
			r.noteLocked(errs.Wrap(err, "announce %s", addr))
		}
		return nil
	})
}

func (r *Router) leadHereLocked(h *netlink.Handle, p place) error {
	var err error
	if p.held {
		err = cmp.Or(takeBack(p.addr), stopSendingAway(r.view, p.addr), removeRoute(h, netlink.Route{Dst: only(p.addr), Priority: hereMetric}))
	} else {
		err = h.RouteReplace(r.tunnel.via(p.addr, nextHop(p.addr), p.index, unix.RT_TABLE_MAIN, hereMetric))
	}
	if _, diverted := r.diversions[p.addr]; diverted && !p.held { // the freeze is tried again, and new connections go on to the target
		return err
	}
	return errors.Join(err, r.awaitLocked(h, p))
}

// syncPlacesLocked restores the routes of the workloads that run here. The kernel removes them along with the tunnel's
// address. It also restores the queues of arriving workloads, whose packets would otherwise go back to their sources.
func (r *Router) syncPlacesLocked(h *netlink.Handle) (all error) {
	for addr := range r.arriving {
		if p := r.placeOf(h, addr); p.held {
			all = errors.Join(all, put(waiting(addr), addr.AsSlice(), rawnl.U32(uint32(p.index))))
		} else { // it is detached, or a route leads to its queue
			delete(r.arriving, addr)
		}
	}
	for _, route := range r.view.Routes {
		if route.Owner != r.cfg.Host {
			continue
		}
		if p := r.placeOf(h, route.Address); p.released(h) {
			all = errors.Join(all, r.leadHereLocked(h, p))
		}
	}
	return all
}

// Close stops delivering to an address that is about to be fenced. What comes for it goes to the target if it is being
// diverted, to its owner if that is another host, and otherwise waits for Release.
func (r *Router) Close(addr netip.Addr) error {
	return r.at(addr, "close the link of", func(h *netlink.Handle, p place) error {
		if p.index == 0 {
			return nil
		}
		var err error
		_, route := r.routeOfLocked(addr)
		if target, diverted := r.diversions[addr]; diverted {
			err = h.RouteReplace(r.tunnel.via(addr, target, r.tunnel.queue, unix.RT_TABLE_MAIN, hereMetric))
			if p.held {
				err = errors.Join(err, sendAway(r.view, addr, target), take(waiting(addr), addr.AsSlice()))
			}
		} else if route.Owner != "" && route.Owner != r.cfg.Host {
			err = errors.Join(r.withdrawLocked(h, addr), r.redirectLocked(p, route.Owner))
		}
		r.claims.drop(addr)
		if p.released(h) { // an entry that is unresolved has the queue
			err = errors.Join(err, h.NeighDel(p.neighbour()))
		}
		return err
	})
}

// Detach removes what this host has for an address. A route to the target of its move stays until the record has one.
func (r *Router) Detach(addr netip.Addr) error {
	r.claims.drop(addr)
	if err := withHandle(func(h *netlink.Handle) error { return removeLink(h, LinkOf(addr)) }); err != nil {
		return err
	}
	return r.at(addr, "detach", func(h *netlink.Handle, _ place) error {
		r.translated.set(addr, nil)
		if hasTable(addr) != nil {
			return nil //nolint:nilerr // nothing is left
		}
		key := addr.AsSlice()
		return errors.Join(removeRoute(h, netlink.Route{Dst: only(addr), Table: r.cfg.Table, Priority: hereMetric}),
			stopSendingAway(r.view, addr), take(waiting(addr), key), setUndecided(addr, nil), r.setGatewaysLocked(addr, Gateways{}))
	})
}

// announceBase less the epoch is the metric of an announced route, so that the newest owner's wins.
const announceBase = 1 << 30

// announceLocked tells the network outside that an address is here. anew is set if it may have been elsewhere.
func (r *Router) announceLocked(h *netlink.Handle, p place, workload string, epoch migration.Epoch, anew bool) error {
	switch n, _ := r.view.NetworkOf(p.addr); n.Announce {
	case routes.Hook:
		r.claims.add(p.addr, workload, n.Name, anew)
	case routes.Table:
		metric := announceBase - int(epoch%announceBase)
		route := &netlink.Route{Dst: only(p.addr), LinkIndex: p.index, Scope: netlink.SCOPE_LINK, Table: r.cfg.AnnounceTable, Priority: metric, Protocol: ours}
		if err := h.RouteReplace(route); err != nil || anew {
			return err
		}
		return r.unannounce(h, p.addr, metric)
	}
	return nil
}

// withdrawLocked removes this host's own route and announcement for an address, so that the route to its owner applies.
func (r *Router) withdrawLocked(h *netlink.Handle, addr netip.Addr) error {
	err := removeRoute(h, netlink.Route{Dst: only(addr), Priority: hereMetric})
	if n, _ := r.view.NetworkOf(addr); n.Announce == routes.Table && exists(LinkOf(addr)) {
		err = errors.Join(err, r.unannounce(h, addr, 0))
	}
	return err
}

// unannounce removes the announced routes to an address, except the one with that metric.
func (r *Router) unannounce(h *netlink.Handle, addr netip.Addr, except int) error {
	all, err := h.RouteListFiltered(familyOf(addr), &netlink.Route{Dst: only(addr), Table: r.cfg.AnnounceTable}, netlink.RT_FILTER_DST|netlink.RT_FILTER_TABLE)
	for _, route := range all {
		if route.Priority != except {
			err = errors.Join(err, removeRoute(h, route))
		}
	}
	return err
}
