package network

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
)

// Changes tells whether the host's links, addresses, routes or nftables may have changed. While they have not, asking
// costs a few system calls, however many there are. It is used by one goroutine at a time.
type Changes struct {
	events     int // a socket, or -1
	tables     *netlink.Conn
	generation uint32
	seen       time.Time
	buffer     []byte
}

// lookAnywayEvery bounds how long a change stays unseen that Changes does not follow, such as a routing daemon's.
const lookAnywayEvery = time.Minute

// WatchChanges begins to watch the calling thread's network. If it cannot, Seen is always true. The caller closes the
// result.
func WatchChanges() *Changes {
	c := &Changes{buffer: make([]byte, 32<<10)}
	c.tables, _ = netlink.Dial(unix.NETLINK_NETFILTER, nil) // see above
	at := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range []uint32{
		unix.RTNLGRP_LINK, unix.RTNLGRP_NEIGH, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV6_ROUTE,
		unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV4_NETCONF, unix.RTNLGRP_IPV6_NETCONF,
	} {
		at.Groups |= 1 << (group - 1)
	}
	var err error
	if c.events, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE); err != nil {
		c.events = -1
	} else if unix.Bind(c.events, at) != nil {
		_ = unix.Close(c.events)
		c.events = -1
	}
	return c
}

// Close ends the watch.
func (c *Changes) Close() {
	if c.events >= 0 {
		_ = unix.Close(c.events)
	}
	if c.tables != nil {
		_ = c.tables.Close()
	}
}

// Occurred reports whether something may have changed since the last call. The first call says so.
func (c *Changes) Occurred() bool {
	if c.events < 0 || c.tables == nil {
		return true
	}
	generation, err := nft.Generation(c.tables)
	changed := c.drain() || err != nil || generation != c.generation || time.Since(c.seen) > lookAnywayEvery
	if c.generation = generation; changed {
		c.seen = time.Now()
	}
	return changed
}

// drain reads the events that wait, and reports whether one matters or was lost.
func (c *Changes) drain() (changed bool) {
	const most = 4096 // a busy host may never fall silent
	for range most {
		n, err := unix.Read(c.events, c.buffer)
		if errors.Is(err, unix.EAGAIN) {
			return changed
		}
		if changed = changed || err != nil; changed {
			continue
		}
		events, err := syscall.ParseNetlinkMessage(c.buffer[:n])
		changed = err != nil || slices.ContainsFunc(events, c.matters)
	}
	return true
}

// matters is false for the events that come all the time: those of other links' neighbours, and of routing daemons.
func (c *Changes) matters(event syscall.NetlinkMessage) bool {
	const protocolAt, linkAt = 5, 4 // in struct rtmsg and struct ndmsg
	switch kind := event.Header.Type; {
	case len(event.Data) < unix.SizeofNdMsg:
	case kind == unix.RTM_NEWROUTE, kind == unix.RTM_DELROUTE:
		return !ofDaemon(int(event.Data[protocolAt]))
	case kind == unix.RTM_NEWNEIGH, kind == unix.RTM_DELNEIGH:
		link, _ := unix.NewIfreq("") // fails only for a long name
		link.SetUint32(binary.NativeEndian.Uint32(event.Data[linkAt:]))
		return unix.IoctlIfreq(c.events, unix.SIOCGIFNAME, link) == nil && strings.HasPrefix(link.Name(), "drover-")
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
