package routed

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/worker/network"
)

// lookup finds the address of the tunnel, and remembers it.
type lookup struct {
	addr netip.Addr
	at   time.Time
}

// A name is looked up every lookUpEvery, and the answer is waited for lookUpWithin.
const lookUpEvery, lookUpWithin = time.Minute, 2 * time.Second

// find reads an address, or looks a name up if it is needed. While name servers fail, it keeps the last answer.
func (l *lookup) find(ctx context.Context, text string, needed bool) (netip.Addr, error) {
	if addr, err := netip.ParseAddr(text); err == nil {
		return addr.Unmap().WithZone(""), nil
	}
	if !needed || l.addr.IsValid() && time.Since(l.at) < lookUpEvery {
		return l.addr, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpWithin)
	defer cancel()
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", text)
	for i := range found {
		found[i] = found[i].Unmap()
	}
	// Debian gives a host's own name a loopback address, at which no other host reaches it.
	found = slices.DeleteFunc(found, func(a netip.Addr) bool { return !a.IsGlobalUnicast() })
	if l.at = time.Now(); len(found) > 0 && !slices.Contains(found, l.addr) {
		l.addr = slices.MinFunc(found, netip.Addr.Compare) // so that all hosts take IPv4 if they have both
	}
	if !l.addr.IsValid() {
		return l.addr, errs.New(errs.Refused, "the name %s has no address there that other hosts can reach", text).
			WithNext("set tunnel_address in the worker's configuration, and restart the worker")
	}
	return l.addr, nil
}

// underlay is this host's end of the tunnel.
type underlay struct {
	at   netip.AddrPort // zero if it is not known
	link string         // that has the address; "" if a router translates it
	mtu  int            // of that link, or else of the default route's
}

func underlayAt(addr netip.Addr, port int) (u underlay) {
	if addr.IsValid() {
		u.at = netip.AddrPortFrom(addr, uint16(port))
		all, err := netlink.AddrList(nil, familyOf(addr))
		for errors.Is(err, netlink.ErrDumpInterrupted) { // without its address, the tunnel would be made anew
			all, err = netlink.AddrList(nil, familyOf(addr))
		}
		for _, a := range all {
			if addrOf(a.IP) != addr {
				continue
			}
			if l, err := netlink.LinkByIndex(a.LinkIndex); err == nil {
				u.link, u.mtu = l.Attrs().Name, l.Attrs().MTU
				return u
			}
		}
	}
	for _, name := range network.Uplinks() {
		if l, err := netlink.LinkByName(name); err == nil && (u.mtu == 0 || l.Attrs().MTU < u.mtu) {
			u.mtu = l.Attrs().MTU
		}
	}
	return u
}
