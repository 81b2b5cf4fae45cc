package netstate

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A firewall that accepts only established connections would drop those that move, unless the tracker knows them.

// From linux/netfilter/nfnetlink_conntrack.h and nf_conntrack_common.h.
const (
	ctSubsystem = unix.NFNL_SUBSYS_CTNETLINK << 8
	ctSourceNAT = 6
	ctDestNAT   = 13
	natIPv4     = 1
	natPorts    = 3
	natIPv6     = 4
	natPort     = 1

	statusCarried   = 2 | 4 | 8 // a reply was seen, assured, confirmed
	statusSourceNAT = 16
	statusDestNAT   = 32
	tcpBeLiberal    = 8
)

func (s *State) readFlows(c *conn) error {
	count, err := os.ReadFile(sysctlRoot + "/netfilter/nf_conntrack_count")
	if err != nil || strings.TrimSpace(string(count)) == "0" { // a list walks the whole host's table
		return nil //nolint:nilerr // without the module nothing is tracked
	}
	all, err := c.dump(ctSubsystem|nl.IPCTNL_MSG_CT_GET, make([]byte, sizeofNfgenmsg))
	if err != nil {
		return fmt.Errorf("list tracked connections: %w", err)
	}
	for _, body := range all {
		header, a := split(body, sizeofNfgenmsg)
		if a, ok := cleanFlow(header[0], a); ok {
			s.Flows = append(s.Flows, a.after(header))
		}
	}
	return nil
}

// cleanFlow turns a listed connection into the request that adds it. It reports false for a translated one without ports.
func cleanFlow(family byte, listed attributes) (attributes, bool) {
	status := big(listed.get(nl.CTA_STATUS))
	a := listed.only(nl.CTA_TUPLE_ORIG, nl.CTA_TUPLE_REPLY, nl.CTA_MARK, nl.CTA_ZONE).
		with(nl.CTA_STATUS, be32(status&statusCarried)).with(nl.CTA_TIMEOUT, be32(max(big(listed.get(nl.CTA_TIMEOUT)), 1)))
	if state := listed.get(nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE); state != nil {
		liberal := []byte{tcpBeLiberal, tcpBeLiberal} // the tracker has not seen the windows
		a = a.nest(nl.CTA_PROTOINFO, attributes{}.nest(nl.CTA_PROTOINFO_TCP, attributes{
			{nl.CTA_PROTOINFO_TCP_STATE, state}, {nl.CTA_PROTOINFO_TCP_FLAGS_ORIGINAL, liberal}, {nl.CTA_PROTOINFO_TCP_FLAGS_REPLY, liberal},
		}))
	}
	if status&(statusSourceNAT|statusDestNAT) == 0 {
		return a, true
	}
	// The kernel takes a translation only as a change to the reply that it would expect without one.
	var from, to, natAddress uint16 = nl.CTA_IP_V4_SRC, nl.CTA_IP_V4_DST, natIPv4
	if family == unix.AF_INET6 {
		from, to, natAddress = nl.CTA_IP_V6_SRC, nl.CTA_IP_V6_DST, natIPv6
	}
	first, reply := parse(listed.get(nl.CTA_TUPLE_ORIG)), parse(listed.get(nl.CTA_TUPLE_REPLY))
	translated := func(address, port uint16) attributes {
		return attributes{{natAddress, reply.get(nl.CTA_TUPLE_IP, address)}}.nest(natPorts, attributes{{natPort, reply.get(nl.CTA_TUPLE_PROTO, port)}})
	}
	if status&statusSourceNAT != 0 {
		a = a.nest(ctSourceNAT, translated(to, nl.CTA_PROTO_DST_PORT))
	}
	if status&statusDestNAT != 0 {
		a = a.nest(ctDestNAT, translated(from, nl.CTA_PROTO_SRC_PORT))
	}
	swapped := func(kind, x, y uint16) attributes {
		return parse(first.get(kind)).with(x, first.get(kind, y)).with(y, first.get(kind, x))
	}
	plain := reply.nest(nl.CTA_TUPLE_IP, swapped(nl.CTA_TUPLE_IP, from, to)).
		nest(nl.CTA_TUPLE_PROTO, swapped(nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT, nl.CTA_PROTO_DST_PORT))
	return a.nest(nl.CTA_TUPLE_REPLY, plain), first.get(nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT) != nil
}

// setFlows adds the connections. It replaces those that are there: when CRIU dumps a tree from outside its namespace, it
// restores them too, but without their translations.
func setFlows(c *conn, all [][]byte) error {
	const add, remove = ctSubsystem, ctSubsystem | 2 // IPCTNL_MSG_CT_NEW, IPCTNL_MSG_CT_DELETE
	for _, body := range all {
		err := c.do(add, unix.NLM_F_CREATE|unix.NLM_F_EXCL, body)
		if errors.Is(err, unix.EEXIST) {
			header, a := split(body, sizeofNfgenmsg)
			_ = c.do(remove, 0, a.only(nl.CTA_TUPLE_ORIG, nl.CTA_ZONE).after(header)) // it may have expired
			err = c.do(add, unix.NLM_F_CREATE|unix.NLM_F_EXCL, body)
		}
		if err != nil && !errors.Is(err, unix.EEXIST) { // one that ended during the list has left its ports to another
			return fmt.Errorf("add a tracked connection: %w", err)
		}
	}
	return nil
}
