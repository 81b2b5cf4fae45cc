package rawnl

import (
	"errors"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// Events is a socket that receives rtnetlink's notifications. It is used by one goroutine at a time.
type Events struct {
	conn   *Conn
	buffer []byte
}

// Subscribe joins multicast groups (RTNLGRP_*, up to 32) in the calling thread's network namespace.
func Subscribe(groups ...uint32) (*Events, error) {
	c, err := Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	at := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range groups {
		at.Groups |= 1 << (group - 1)
	}
	if err := unix.Bind(c.fd, at); err != nil {
		c.Close()
		return nil, err
	}
	return &Events{c, make([]byte, 32<<10)}, nil
}

// Close closes the socket.
func (e *Events) Close() { e.conn.Close() }

// Drain reads the queued notifications without waiting, and reports whether one of them matters or any may have been lost.
func (e *Events) Drain(matters func(syscall.NetlinkMessage) bool) (changed bool) {
	const most = 4096 // a busy host may never fall silent
	for range most {
		n, err := unix.Read(e.conn.fd, e.buffer)
		if errors.Is(err, unix.EAGAIN) {
			return changed
		}
		if changed = changed || err != nil; changed {
			continue
		}
		events, err := syscall.ParseNetlinkMessage(e.buffer[:n])
		changed = err != nil || slices.ContainsFunc(events, matters)
	}
	return true
}

// LinkName returns the name of a link in the socket's network namespace, or "" if none has that index.
func (e *Events) LinkName(index uint32) string {
	link, _ := unix.NewIfreq("") // fails only for a long name
	link.SetUint32(index)
	if unix.IoctlIfreq(e.conn.fd, unix.SIOCGIFNAME, link) != nil {
		return ""
	}
	return link.Name()
}

// Messages returns the messages in a datagram, or none if it is not netlink's. Their data shares b's memory.
func Messages(b []byte) []syscall.NetlinkMessage {
	all, _ := syscall.ParseNetlinkMessage(b)
	return all
}
