package network

import (
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Addresses returns the addresses in a network namespace, "" for the host's, except for loopback and link-local ones.
func Addresses(nsPath string) (all []netip.Prefix, err error) {
	err = within(nsPath, func() error {
		found, err := net.InterfaceAddrs()
		for _, a := range found {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				all = append(all, p)
			}
		}
		return err
	})
	return all, errs.WrapAs(errs.Failed, err, "list the addresses in %s", where(nsPath))
}

// Peer returns the client as the server sees it.
func (f Flow) Peer() netip.AddrPort {
	if f.Masked.IsValid() {
		return f.Masked
	}
	return f.Client
}

// Open reports whether a TCP connection has completed its handshake, and is not over.
func (f Flow) Open() bool { return f.State >= tcpEstablished && !f.Over() }

// FlowsOf lists the TCP connections that this host tracks and of which a container with these addresses is the client or
// the server, translated or not. It includes recently closed ones.
func FlowsOf(container []netip.Prefix) (all []Flow, err error) {
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	defer func() { go c.Close() }()
	for _, prefix := range container {
		for _, direction := range []uint16{nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_REPLY} {
			sent, err := sentBy(c, prefix.Addr(), direction)
			if err != nil {
				return nil, errs.New(errs.Failed, "list the connections of %s: %w", prefix.Addr(), err)
			}
			all = append(all, sent...)
		}
	}
	return all, nil
}

// sentBy lists the TCP connections whose packets of one direction come from addr.
func sentBy(c *netlink.Conn, addr netip.Addr, direction uint16) (all []Flow, err error) {
	messages, err := track(c, nl.IPCTNL_MSG_CT_GET, netlink.Dump, addr, func(e *netlink.AttributeEncoder) {
		if addr.Is4() { // see Flows
			nest(e, direction, func(e *netlink.AttributeEncoder) {
				nest(e, nl.CTA_TUPLE_IP, func(e *netlink.AttributeEncoder) { e.Bytes(nl.CTA_IP_V4_SRC, addr.AsSlice()) })
			})
			nest(e, ctaFilter, func(e *netlink.AttributeEncoder) { e.Bytes(direction, nl.Uint32Attr(filterBySrc)) }) // numbered alike
		}
	})
	for _, m := range messages {
		f := flowIn(m, addr)
		from := f.Client
		if direction == nl.CTA_TUPLE_REPLY {
			from = f.Inner
		}
		if f.Proto == unix.IPPROTO_TCP && from.Addr() == addr {
			all = append(all, f)
		}
	}
	return all, err
}

// ForgetFlows removes what this host tracks of a container's addresses. An entry from the container's last stay would
// find its connection's sequence numbers invalid, and a firewall would drop the packets.
func ForgetFlows(container []netip.Prefix) error {
	all, err := FlowsOf(container)
	if err != nil || len(all) == 0 {
		return err
	}
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	defer func() { go c.Close() }()
	for _, f := range all {
		err = errors.Join(err, f.forget(c))
	}
	return errs.WrapAs(errs.Failed, err, "forget the container's earlier connections")
}

// ParseFlowsOf reads the flows that another host has listed for a container, in JSON.
func ParseFlowsOf(b []byte, container []netip.Prefix) (all []Flow, err error) {
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	for _, f := range all {
		its := func(p netip.Prefix) bool { return p.Addr() == f.Client.Addr() || p.Addr() == f.Inner.Addr() }
		if !f.fits() || !slices.ContainsFunc(container, its) {
			return nil, errs.New(errs.Invalid, "%s to %s is no connection of the container", f.Client, f.Public)
		}
	}
	return all, nil
}
