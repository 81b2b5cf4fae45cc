// Package conntrack reads and changes the kernel's connection tracking table. A connection that moves to another host needs
// its entry there: otherwise it loses its NAT, and a stateful firewall drops its packets. Start with Flow and Conn. Export and
// Import copy the whole table of a network namespace.
//
// The requests are written by hand, on package rawnl, because github.com/vishvananda/netlink cannot create an entry with NAT,
// fetch a single entry, or have the kernel filter a dump.
package conntrack

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/rawnl"
)

// InUse reports whether the calling thread's network namespace has any entries. It does not load the kernel's module.
func InUse() bool {
	count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count")
	return err == nil && strings.TrimSpace(string(count)) != "0"
}

// Conn is a socket to the connection tracker of one network namespace. It is used by one goroutine at a time.
type Conn struct{ socket *rawnl.Conn }

// Open connects in the calling thread's network namespace.
func Open() (*Conn, error) {
	socket, err := rawnl.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, errs.New(errs.Failed, "open the connection tracker: %w", err)
	}
	return &Conn{socket}, nil
}

// Close closes the socket in the background, because the kernel may make that wait for an RCU grace period. Call it once.
func (c *Conn) Close() { go c.socket.Close() }

// Get returns the entry that a packet between two ends would match, in either direction.
func (c *Conn) Get(proto uint8, from, to netip.AddrPort) (f Flow, found bool, err error) {
	body, err := c.socket.Get(msgGet, key(proto, from, to))
	return Decode(body), body != nil, errs.Except(err, unix.ENOENT)
}

// Selector names the field of a Flow by which List selects.
type Selector struct {
	direction, attribute uint16
	filter               uint32
	field                func(Flow) netip.AddrPort
}

// Selectors for the fields Client, Public and Inner.
var (
	ByClient = Selector{nl.CTA_TUPLE_ORIG, nl.CTA_IP_V4_SRC, filterBySrc, func(f Flow) netip.AddrPort { return f.Client }}
	ByPublic = Selector{nl.CTA_TUPLE_ORIG, nl.CTA_IP_V4_DST, filterByDst, func(f Flow) netip.AddrPort { return f.Public }}
	ByInner  = Selector{nl.CTA_TUPLE_REPLY, nl.CTA_IP_V4_SRC, filterBySrc, func(f Flow) netip.AddrPort { return f.Inner }}
)

// List returns the entries of all protocols that have an address in the selected field.
func (c *Conn) List(by Selector, addr netip.Addr) (all []Flow, err error) {
	var filter []rawnl.Attr
	if addr.Is4() { // the filter of some kernels compares IPv6 addresses the wrong way round
		filter = []rawnl.Attr{
			rawnl.Nested(by.direction, rawnl.Nested(nl.CTA_TUPLE_IP, rawnl.Bytes(by.attribute, addr.AsSlice()))),
			rawnl.Nested(ctaFilter, rawnl.Bytes(by.direction, rawnl.U32(by.filter))), // CTA_FILTER_*_FLAGS are numbered like CTA_TUPLE_*
		}
	}
	bodies, err := c.socket.DumpOnce(msgGet, rawnl.NetfilterBody(familyOf(addr).number, filter...))
	if err != nil {
		return nil, err
	}
	for _, body := range bodies {
		if f := Decode(body); by.field(f).Addr() == addr {
			all = append(all, f)
		}
	}
	return all, nil
}

// Replace creates a flow's entry in place of any that conflict with it. It tries several times, because the restore of the
// connection's other end on this host may create one at the same moment.
func (c *Conn) Replace(f Flow) (err error) {
	const tries = 5
	for range tries {
		if err = c.Delete(f); err == nil {
			err = c.socket.Do(msgNew, unix.NLM_F_CREATE|unix.NLM_F_EXCL, Encode(f))
		}
		if !errors.Is(err, unix.EEXIST) {
			break
		}
	}
	return err
}

// Delete removes the entries, if any, that the packets from either end of a flow would match.
func (c *Conn) Delete(f Flow) error {
	if err := c.remove(key(f.Proto, f.Client, f.Public)); err != nil {
		return err
	}
	return c.remove(key(f.Proto, f.Inner, f.Peer()))
}

func (c *Conn) remove(body []byte) error {
	return errs.Except(c.socket.Do(msgDelete, 0, body), unix.ENOENT)
}

// DeleteFunc calls del for each entry in the calling thread's network namespace that is of the same address family as like,
// and removes those for which it returns true. It goes on after a failed removal, and returns the first error.
func DeleteFunc(like netip.Addr, del func(Flow) bool) error {
	c, err := Open()
	if err != nil {
		return err
	}
	defer c.Close()
	bodies, err := c.socket.Dump(msgGet, rawnl.NetfilterBody(familyOf(like).number))
	if err != nil {
		return err
	}
	for _, body := range bodies {
		if del(Decode(body)) {
			err = cmp.Or(err, c.remove(body)) // the body has the entry's zone and id, so no other entry can match
		}
	}
	return err
}
