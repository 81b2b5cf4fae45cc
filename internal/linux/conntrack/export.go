package conntrack

import (
	"errors"
	"fmt"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// Bits of an entry's status, from linux/netfilter/nf_conntrack_common.h.
const (
	statusCarried   = 2 | 4 | 8 // IPS_SEEN_REPLY, IPS_ASSURED and IPS_CONFIRMED
	statusSourceNAT = 16
	statusDestNAT   = 32
)

// Export returns every entry of the calling thread's network namespace as the body of a request that creates it again.
// Unlike a Flow, such a body keeps the entry's mark, zone and status, and may be of any protocol. c is a netfilter socket.
func Export(c *rawnl.Conn) (requests [][]byte, err error) {
	if !InUse() { // a dump walks the whole host's table
		return nil, nil
	}
	all, err := c.Dump(msgGet, rawnl.NetfilterBody(unix.AF_UNSPEC))
	if err != nil {
		return nil, fmt.Errorf("list tracked connections: %w", err)
	}
	for _, body := range all {
		header, a := rawnl.Split(body, rawnl.SizeofNfgenmsg)
		if a, ok := requestFor(familyByNumber(header[0]), a); ok {
			requests = append(requests, a.Encode(header))
		}
	}
	return requests, nil
}

// requestFor turns a listed connection into the request that adds it. It reports false for a translated one without ports.
func requestFor(family family, listed rawnl.Attrs) (rawnl.Attrs, bool) {
	status := rawnl.Uint32BE(listed.Get(nl.CTA_STATUS))
	a := listed.Only(nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_REPLY, nl.CTA_MARK, nl.CTA_ZONE).
		With(nl.CTA_STATUS, rawnl.BE32(status&statusCarried)).With(nl.CTA_TIMEOUT, rawnl.BE32(max(rawnl.Uint32BE(listed.Get(nl.CTA_TIMEOUT)), 1)))
	if state := listed.Get(nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE); state != nil {
		a = append(a, tcpInfo(state))
	}
	if status&(statusSourceNAT|statusDestNAT) == 0 {
		return a, true
	}
	// The kernel takes a translation only as a change to the reply that it would expect without one.
	from, to := family.source, family.destination
	first, reply := rawnl.Parse(listed.Get(nl.CTA_TUPLE_ORIG)), rawnl.Parse(listed.Get(nl.CTA_TUPLE_REPLY))
	if status&statusSourceNAT != 0 {
		a = append(a, family.nat(ctaNATSrc, reply.Get(nl.CTA_TUPLE_IP, to), reply.Get(nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_DST_PORT)))
	}
	if status&statusDestNAT != 0 {
		a = append(a, family.nat(ctaNATDst, reply.Get(nl.CTA_TUPLE_IP, from), reply.Get(nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT)))
	}
	swapped := func(kind, x, y uint16) rawnl.Attrs {
		return rawnl.Parse(first.Get(kind)).With(x, first.Get(kind, y)).With(y, first.Get(kind, x))
	}
	plain := reply.Nest(nl.CTA_TUPLE_IP, swapped(nl.CTA_TUPLE_IP, from, to)).
		Nest(nl.CTA_TUPLE_PROTO, swapped(nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT, nl.CTA_PROTO_DST_PORT))
	return a.Nest(nl.CTA_TUPLE_REPLY, plain), first.Get(nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT) != nil
}

// Import creates the entries that Export has returned, and replaces existing ones: when CRIU dumps processes from outside
// their namespace, it restores the entries too, but without their translations.
func Import(c *rawnl.Conn, all [][]byte) error {
	for _, body := range all {
		err := c.Do(msgNew, unix.NLM_F_CREATE|unix.NLM_F_EXCL, body)
		if errors.Is(err, unix.EEXIST) {
			header, a := rawnl.Split(body, rawnl.SizeofNfgenmsg)
			_ = c.Do(msgDelete, 0, a.Only(nl.CTA_TUPLE_ORIG, nl.CTA_ZONE).Encode(header)) // it may have expired
			err = c.Do(msgNew, unix.NLM_F_CREATE|unix.NLM_F_EXCL, body)
		}
		if err != nil && !errors.Is(err, unix.EEXIST) { // a connection ended during the dump, and another reused its ports
			return fmt.Errorf("add a tracked connection: %w", err)
		}
	}
	return nil
}
