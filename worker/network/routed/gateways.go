package routed

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/internal/linux/socktab"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// Gateways names the hosts, by their numbers, through which a workload talks to the world outside the cluster's
// networks. It is stored with the workload's images, so that its connections keep using those hosts after a move.
type Gateways struct {
	// Host is the host that masquerades the workload's outgoing connections, except those in Tails, or 0 if none
	// will.
	Host  int              `json:"host,omitempty"`
	Tails []TranslatedConn `json:"tails,omitempty"`
	// Entry is the host to which the outside network delivers the workload's announced address, or 0.
	Entry int `json:"entry,omitempty"`
}

// TranslatedConn is a connection whose peer sees the address of the host where it began. Its packets must keep going
// through that host, which has its NAT entry.
type TranslatedConn struct {
	routes.Connection
	Host int `json:"host"`
}

// translatedConns remembers the elements of translatedBy for each address, because a firewall may flush them and the
// view does not have them. The zero value is empty.
type translatedConns map[netip.Addr]map[string][]byte

func (t *translatedConns) set(addr netip.Addr, elements map[string][]byte) {
	if *t == nil {
		*t = translatedConns{}
	}
	if delete(*t, addr); len(elements) > 0 {
		(*t)[addr] = elements
	}
}

// restore adds the elements of one family to the transaction that makes their table.
func (t *translatedConns) restore(c *nftables.Conn, like netip.Addr) (err error) {
	var all []nftables.SetElement
	for addr, elements := range *t {
		if addr.Is4() != like.Is4() {
			continue
		}
		for key, value := range elements {
			all = append(all, nftables.SetElement{Key: []byte(key), Val: value})
		}
	}
	m := translatedBy(like)
	for some := range slices.Chunk(all, elementsAtOnce) {
		err = errors.Join(err, c.SetAddElements(m, some), c.SetAddElements(keysOf(m), withoutValues(some)))
	}
	return err
}

// endField encodes an address and port as two fields of a set's key or value. endOf decodes them.
func endField(end netip.AddrPort) []byte {
	return slices.Concat(end.Addr().AsSlice(), portField(end.Port()))
}

func endOf(b []byte) netip.AddrPort {
	return netip.AddrPortFrom(addrOf(b[:len(b)-4]), binary.BigEndian.Uint16(b[len(b)-4:]))
}

func keyOf(c routes.Connection) string {
	return string(slices.Concat(endField(c.Local), endField(c.Peer)))
}

func connectionOf(key []byte) routes.Connection {
	return routes.Connection{Local: endOf(key[:len(key)/2]), Peer: endOf(key[len(key)/2:])}
}

// GatewaysOf returns the gateways of a frozen workload. moves is set for a move, after which this host can serve as a
// gateway. It is not set for a restore point, which may be restored when this host is gone.
func (r *Router) GatewaysOf(addr netip.Addr, moves bool) (d Gateways, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n, _ := r.view.NetworkOf(addr); moves && n.Announce == routes.Private {
		d.Host = r.tunnel.number
	} else if moves {
		d.Entry = cmp.Or(entryOf(addr), r.tunnel.number)
	}
	elsewhere, err := elementsOf(translatedBy(addr))
	for _, e := range elsewhere {
		if bytes.HasPrefix(e.Key, addr.AsSlice()) {
			d.Tails = append(d.Tails, TranslatedConn{connectionOf(e.Key), routes.NumberOf(addrOf(e.Val))})
		}
	}
	here, unknown := elementsOf(relayed(addr)) // it has come back to where they began
	for _, e := range here {
		if bytes.HasPrefix(e.Key, addr.AsSlice()) {
			d.Tails = append(d.Tails, TranslatedConn{connectionOf(e.Key), r.tunnel.number})
		}
	}
	return d, errs.WrapAs(errs.Failed, cmp.Or(err, unknown), "list the connections of %s through other hosts", addr)
}

// entryOf returns the number of the host to which the network may still deliver an address that is here, or 0.
func entryOf(addr netip.Addr) int {
	find := func(s *nftables.Set) (value []byte, found bool) {
		all, _ := elementsOf(s) // without the set, nothing is sent both ways
		if i := slices.IndexFunc(all, func(e nftables.SetElement) bool { return addrOf(e.Key) == addr }); i >= 0 {
			return all[i].Val, true
		}
		return nil, false
	}
	if host, known := find(entry(addr)); known {
		if _, still := find(unsettled(addr)); still {
			return routes.NumberOf(addrOf(host))
		}
	}
	return 0
}

// Arrive routes the connections of a workload that is being restored here through its gateways. open lists the
// connections in its images.
func (r *Router) Arrive(addr netip.Addr, d Gateways, open []routes.Connection) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	earlier := map[routes.Connection]int{}
	for _, t := range d.Tails {
		earlier[t.Connection] = t.Host
	}
	here := Gateways{Entry: d.Entry}
	for _, c := range open {
		_, inside := r.view.NetworkOf(c.Peer.Addr())
		if host, older := earlier[c]; older {
			here.Tails = append(here.Tails, TranslatedConn{c, host})
		} else if c.Local.Addr() == addr && !inside && !routes.HostRange(addr).Contains(c.Peer.Addr()) {
			here.Tails = append(here.Tails, TranslatedConn{c, d.Host})
		}
	}
	return errs.WrapAs(errs.Failed, r.setGatewaysLocked(addr, here), "lead the connections of %s through the hosts where they began", addr)
}

func (r *Router) setGatewaysLocked(addr netip.Addr, d Gateways) error {
	elsewhere := func(host int) bool { return host != 0 && host != r.tunnel.number }
	key, want := addr.AsSlice(), map[string][]byte{}
	for _, t := range d.Tails {
		if elsewhere(t.Host) {
			want[keyOf(t.Connection)] = routes.HostAddress(t.Host, addr).AsSlice()
		}
	}
	r.translated.set(addr, want)
	_, err := replace(translatedBy(addr), key, want)
	if !elsewhere(d.Entry) || r.cfg.NoSourceFilter {
		return errors.Join(err, take(unsettled(addr), key), take(entry(addr), key))
	}
	return errors.Join(err, put(entry(addr), key, routes.HostAddress(d.Entry, addr).AsSlice()), put(unsettled(addr), key, nil))
}

// pruneTranslated removes the connections that have ended from the sets, so that a new connection with the same ports
// is not sent to the old one's gateway.
func (r *Router) pruneTranslated() {
	r.mu.Lock()
	families := familiesOf(r.view.Networks)
	r.mu.Unlock()
	for _, like := range families {
		r.prune(translatedBy(like))
		r.prune(relayed(like))
	}
	r.pruneFragmented()
}

func (r *Router) prune(s *nftables.Set) {
	all, _ := elementsOf(s) // repair sees to a missing table
	byAddress := map[netip.Addr]map[string][]byte{}
	for _, e := range all {
		addr := connectionOf(e.Key).Local.Addr()
		if byAddress[addr] == nil {
			byAddress[addr] = map[string][]byte{}
		}
		byAddress[addr][string(e.Key)] = e.Val
	}
	for addr, have := range byAddress {
		r.keepOpen(s, addr, have)
	}
}

// keepOpen removes from a set those connections of an address that no longer have a socket. It skips a workload that is
// not released, whose sockets may yet be restored.
func (r *Router) keepOpen(set *nftables.Set, addr netip.Addr, have map[string][]byte) {
	var netns string
	released := func(h *netlink.Handle, p place) error {
		name, _ := r.routeOfLocked(addr)
		if netns = r.netNSOf(p, name); name == "" || !p.released(h) {
			return errNotReleased
		}
		return nil
	}
	if r.at(addr, "look at", released) != nil {
		return
	}
	var sockets []socktab.TCP
	if network.Within(netns, func() (err error) { sockets, err = socktab.ListTCP(socktab.Connected); return err }) != nil {
		return // it is being removed
	}
	open := map[string][]byte{}
	for _, s := range sockets {
		key := keyOf(routes.Connection{Local: s.Local, Peer: s.Remote})
		if value, ok := have[key]; ok {
			open[key] = value
		}
	}
	_ = r.at(addr, "prune", func(h *netlink.Handle, p place) error { // it is tried again
		if err := released(h, p); err != nil {
			return err
		}
		if set.Name == translatedBy(addr).Name { // even if none has ended: an earlier worker may have added them
			r.translated.set(addr, open)
		}
		if len(open) == len(have) {
			return nil
		}
		_, err := replace(set, addr.AsSlice(), open)
		return err
	})
}

var errNotReleased = errors.New("its service does not run here")
