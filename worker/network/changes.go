package network

import (
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// Changes tells whether the host's links, addresses, routes or nftables may have changed. While they have not, asking
// costs a few system calls, however many there are. It is used by one goroutine at a time.
type Changes struct {
	events     *rawnl.Events // nil if it could not be opened
	tables     *rawnl.Conn   // nil if it could not be opened
	generation uint32
	reportedAt time.Time
}

// recheckEvery is how often Occurred returns true in any case, to cover the changes that it ignores, such as a routing
// daemon's.
const recheckEvery = time.Minute

// WatchChanges begins to watch the calling thread's network. If it cannot, Occurred is always true. The caller closes the
// result.
func WatchChanges() *Changes {
	c := &Changes{}
	c.tables, _ = rawnl.Dial(unix.NETLINK_NETFILTER)
	c.events, _ = rawnl.Subscribe(
		unix.RTNLGRP_LINK, unix.RTNLGRP_NEIGH, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE,
		unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF,
	)
	return c
}

// Close ends the watch.
func (c *Changes) Close() {
	if c.events != nil {
		c.events.Close()
	}
	if c.tables != nil {
		c.tables.Close()
	}
}

// Occurred reports whether something may have changed since the last call. The first call returns true.
func (c *Changes) Occurred() bool {
	if c.events == nil || c.tables == nil {
		return true
	}
	generation, err := nft.Generation(c.tables)
	changed := c.events.Drain(c.matters) || err != nil || generation != c.generation || time.Since(c.reportedAt) > recheckEvery
	if c.generation = generation; changed {
		c.reportedAt = time.Now()
	}
	return changed
}

// matters is false for the events that come all the time: those of other links' neighbours, and of routing daemons.
func (c *Changes) matters(event syscall.NetlinkMessage) bool {
	const protocolAt, linkAt = 5, 4 // in struct rtmsg and struct ndmsg
	switch kind := event.Header.Type; {
	case len(event.Data) < unix.SizeofNdMsg:
	case kind == unix.RTM_NEWROUTE, kind == unix.RTM_DELROUTE:
		return !ofDaemon(int(event.Data[protocolAt]))
	case kind == unix.RTM_NEWNEIGH, kind == unix.RTM_DELNEIGH:
		return strings.HasPrefix(c.events.LinkName(rawnl.Uint32(event.Data[linkAt:])), "drover-")
	}
	return true
}

// ofDaemon reports whether a route's protocol is that of a routing daemon.
func ofDaemon(protocol int) bool {
	switch protocol {
	case unix.RTPROT_ZEBRA, unix.RTPROT_BIRD, unix.RTPROT_BABEL, unix.RTPROT_BGP, unix.RTPROT_ISIS, unix.RTPROT_OSPF, unix.RTPROT_RIP:
		return true
	}
	return false
}
